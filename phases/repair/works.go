package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/templates/lbfiles"
)

// steadyStatus returns that of a unit. One that systemd has just restarted is watched until it exits
// again or has stayed up, because a crash loop looks healthy for a moment in each round.
func (t *inspector) steadyStatus(ctx context.Context, unit string) (host.ServiceStatus, error) {
	first, err := t.Host.Services().Status(ctx, unit)
	if err != nil || first.Restarts == 0 {
		return first, err
	}
	status := first
	_ = wait.For(ctx, 2*serviceSteady, wait.Condition{ // one that is still starting is only slow
		What: unit + " stays up",
		Check: func(ctx context.Context) (bool, string, error) {
			latest, err := t.Host.Services().Status(ctx, unit)
			if err != nil {
				return false, "", err
			}
			status = latest
			if status.Restarts > first.Restarts {
				status.Active, status.Failed = false, true
			}
			young := status.Active && t.Now().Sub(status.Started) < 2*serviceSteady
			return status.Failed || !young && !isInTransit(status), "", nil
		},
	})
	return status, nil
}

func isInTransit(s host.ServiceStatus) bool {
	return strings.HasPrefix(s.Detail, "activating/start") || strings.HasPrefix(s.Detail, "deactivating")
}

// hasLoaded reports whether the running process of a reader has read files that were last written then.
func (t *inspector) hasLoaded(ctx context.Context, reader string, written time.Time) bool {
	if !isService(reader) {
		list, _ := t.containers(ctx, reader)
		return len(list) > 0 && !list[0].CreatedAt.Before(written)
	}
	status, err := t.Host.Services().Status(ctx, reader)
	ofUnit := func(c change) bool { return isUnitFile(c.file) }
	if err != nil || status.NeedsReload && slices.ContainsFunc(t.changesOf(ctx, reader), ofUnit) {
		return false
	}
	if reader == haproxyUnit && status.Started.Before(written) && status.Changed.After(written) {
		// It has reloaded since, which fails only for a file that it rejects.
		_, err := t.Host.Probe(ctx, "haproxy", "-c", "-q", "-f", haproxyFile)
		return err == nil
	}
	return !status.Started.Before(written)
}

func isUnitFile(file string) bool { return strings.Contains(file, "/systemd/system/") }

// doesItsJob returns nil if a unit or component shows, on this machine, that it works.
func (t *inspector) doesItsJob(ctx context.Context, reader string) error {
	ctx, cancel := context.WithTimeout(ctx, wait.Prompt)
	defer cancel()
	if !isService(reader) {
		return t.componentWorks(ctx, reader)
	}
	status, err := t.Host.Services().Status(ctx, reader)
	switch {
	case err != nil:
		return err
	case !status.Active || status.Restarts > 0 && t.Now().Sub(status.Started) < serviceSteady:
		return fmt.Errorf("%s does not stay up (%s)", reader, status.Detail)
	case reader == t.runtimeUnit():
		_, err = t.Runtime.Status(ctx)
		return err
	case reader == config.KubeletUnit:
		settings := kubeletconf.Read(ctx, t.Host)
		if settings.HealthURL() == "" {
			return t.kubeletProblem(ctx)
		}
		return cmp.Or(t.kubeletProblem(ctx), t.Healthy(ctx, settings.HealthURL()))
	}
	return t.balancerProblem(ctx, reader)
}

func (t *inspector) componentWorks(ctx context.Context, component string) error {
	pod := t.pod(ctx, component)
	list, err := t.containers(ctx, component)
	if err != nil || pod == nil || len(list) == 0 || list[0].State != cri.Running {
		return errors.Join(errors.New(component+" does not run"), err)
	}
	address := cmp.Or(staticpods.HealthURL(pod), staticpods.LiveURL(pod))
	switch {
	case address == "":
		return nil
	case component == roster.APIServer: // only this waits until it has read the Secrets
		address = strings.Replace(address, "/livez", "/readyz", 1)
	case component == roster.Etcd: // the other members may be damaged, too
		address = cmp.Or(staticpods.LiveURL(pod), address)
	}
	return staticpods.Ask(ctx, pod, address, t.Healthy)
}

// kubeletProblem finds a kubelet that stays up, but has lost the flags that make it a node.
func (t *inspector) kubeletProblem(ctx context.Context) error {
	unit, err := kubeletconf.ReadUnit(ctx, t.Host)
	command := unit.Command(ctx, t.Host)
	if err != nil || !command.IsKubelet() {
		return nil
	}
	for file, text := range readRecord(ctx, t.Host, config.KubeletUnit).Files {
		for _, flag := range []string{"kubeconfig", "config"} {
			_, set := command.Flag(flag)
			if !set && t.IsNode() && strings.Contains(text, "--"+flag+"=") {
				return fmt.Errorf("its unit no longer gives it the --%s of %s", flag, file)
			}
		}
	}
	return nil
}

const haproxyUnit = "haproxy.service"

func balancerFileOf(unit string) string {
	return map[string]string{haproxyUnit: haproxyFile, "keepalived.service": keepalivedFile, "nginx.service": nginxFile}[unit]
}

// everyAddress matches a load balancer that listens on all addresses of its machine.
var everyAddress = regexp.MustCompile(`(?m)^\s*(bind +(\*|::|0\.0\.0\.0)?:|listen +)\d`)

// balancerProblem returns why no request passes through a load balancer here, although one of its
// servers answers. A timeout is no such reason.
func (t *inspector) balancerProblem(ctx context.Context, unit string) error {
	file := balancerFileOf(unit)
	if file == "" {
		return nil
	}
	text, recorded := []byte(t.text(ctx, file)), []byte(readRecord(ctx, t.Host, unit).Files[file])
	port, former := lbfiles.Port(text), lbfiles.Port(recorded)
	if port == 0 || strings.Contains(t.text(ctx, nodefiles.Conf("admin.conf")), fmt.Sprintf(":%d\n", former)) {
		port = former // the endpoint still has it
	}
	if port == 0 || !everyAddress.Match(text) && (lbfiles.Port(text) != 0 || !everyAddress.Match(recorded)) {
		return nil
	}
	ask := func(address string) *url.Error {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		failure, _ := errors.AsType[*url.Error](t.Healthy(ctx, "https://"+address+"/readyz")) // any status has passed
		return failure
	}
	failure := ask(fmt.Sprint("127.0.0.1:", port))
	switch {
	case failure == nil || failure.Timeout():
		return nil
	case errors.Is(failure, syscall.ECONNREFUSED):
		return fmt.Errorf("nothing listens on port %d", port)
	case lbfiles.OriginOf(text) == lbfiles.Own || len(t.changesOf(ctx, unit)) == 0:
		return nil // its checks may not have noticed a server yet
	}
	for _, server := range lbfiles.Servers(recorded) {
		if ask(server.Address.String()) == nil {
			return fmt.Errorf("port %d leads to no API server, although %s answers", port, server.Name)
		}
	}
	return nil
}
