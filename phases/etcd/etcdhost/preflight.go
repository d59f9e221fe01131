package etcdhost

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/disk"
)

const (
	// programLimit is how long etcd may take to report its version.
	programLimit = 15 * time.Second

	install = "install a current release of etcd, or let it run in a container: --runtime static-pod"
)

// Checks are those of an etcd host that preflight does not have by itself.
func (t *Task) Checks() []faults.Check {
	list := []faults.Check{{Name: "EtcdData", Run: t.dataFits}}
	if t.Runtime == Systemd {
		list = append(list, faults.Check{Name: "EtcdVersion", Run: t.versionFits})
	}
	if t.Sync != nil {
		list = append(list, faults.Check{Name: "DiskLatency", Run: func(ctx context.Context) error {
			return disk.Check(ctx, t.Host, t.DataDir, t.Sync)
		}})
	}
	if len(t.Endpoints) > 0 {
		list = append(list, faults.Check{Name: "Peers", Run: t.membersAnswer})
	}
	return list
}

// dataFits returns what the phases would refuse about this host's member,
// before anything is written.
func (t *Task) dataFits(ctx context.Context) error {
	if len(t.Endpoints) == 0 {
		return t.checkNewCluster(ctx)
	}
	_, err := t.onDisk(ctx)
	return err
}

// Version returns the version of the etcd that will run on this host.
func (t *Task) Version(ctx context.Context) (string, error) {
	if t.Runtime != Systemd {
		return roster.Tag(t.Image), nil
	}
	return t.versionOf(ctx, t.Program)
}

func (t *Task) versionOf(ctx context.Context, program string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, programLimit)
	defer cancel()
	out, err := t.Host.Probe(ctx, program, "--version") // "etcd Version: 3.7.0"
	if err != nil {
		return "", faults.CodePreflight.Fault(program+" does not report its version", err, install)
	}
	first, _, _ := strings.Cut(string(out), "\n")
	_, text, _ := strings.Cut(first, ":")
	return strings.TrimSpace(text), nil
}

func (t *Task) versionFits(ctx context.Context) error {
	text, err := t.Version(ctx)
	if err != nil {
		return err
	}
	have, err := version.ParseSemantic(text)
	if err != nil {
		return faults.CodePreflight.Fault(fmt.Sprintf("%s does not report a version: %q", t.Program, text), nil, install)
	}
	if least := release.EtcdMinors()[0].Minor; release.Older(text, least) {
		return faults.CodePreflight.Fault(fmt.Sprintf("%s is too old: %s", t.Program, have), errors.New("hactl runs etcd "+least+" or later"), install)
	}
	return nil
}

// membersAnswer dials the members that the join was given. If none answers, the
// join ends before anything is written.
func (t *Task) membersAnswer(ctx context.Context) error {
	errs := make([]error, len(t.Endpoints))
	var running sync.WaitGroup
	for i, e := range t.Endpoints {
		running.Go(func() { errs[i] = t.reach(ctx, []string{e}) })
	}
	running.Wait()
	if !slices.Contains(errs, nil) {
		return t.words().Unreachable(t.Endpoints, errors.Unwrap(errs[0]))
	}
	for i, err := range errs {
		if err != nil {
			errs[i] = faults.Warningf("%s does not answer: %v", t.Endpoints[i], errors.Unwrap(err))
		}
	}
	return errors.Join(errs...)
}

// ParseEndpoint returns the client URL of an etcd member that a person typed as a
// URL, an address or a name, with or without a port. Only https is accepted.
func ParseEndpoint(typed string) (string, error) {
	text := strings.TrimSpace(typed)
	if a, err := netip.ParseAddr(text); err == nil && a.Zone() == "" {
		return etcd.ClientURL(a.String()), nil
	}
	if !strings.Contains(text, "://") {
		text = "https://" + text
	}
	u, err := url.Parse(text)
	if err != nil || !roster.IsHost(u.Hostname()) || u.Scheme != "https" || u.Path != "" && u.Path != "/" || u.RawQuery != "" || u.User != nil {
		return "", faults.CodeUsage.Fault(fmt.Sprintf("%q is not the URL of an etcd member", typed), nil,
			"write it as https://10.0.0.31:2379")
	}
	if u.Port() == "" {
		return etcd.ClientURL(u.Hostname()), nil
	}
	return u.Scheme + "://" + u.Host, nil
}
