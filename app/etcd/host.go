// Package etcd has the use cases of hactl etcd: the hosts of an external etcd, the
// members of any etcd, and snapshots.
package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/certs/pki"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/etcd/etcdhost"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/machine/preflight"
	"github.com/hactl/hactl/templates/staticpod"
)

// HostInput is what Init and Join need from their caller.
type HostInput struct {
	// Name is the member's, "" for the host name; Address is where clients
	// and peers reach it, invalid for that of the default route.
	Name    string
	Address netip.Addr
	// SANs are further names and addresses in the host's certificates.
	SANs []string
	// CertDir and DataDir are absolute; "" means the usual ones.
	CertDir, DataDir string
	// Runtime is "static-pod", "systemd" or "" for what the host has.
	Runtime string
	// CRISocket and ImageRepository are for static pods; "" means detected, and
	// the default.
	CRISocket, ImageRepository string
	Ignore                     []string
	DryRun                     bool
	// Endpoints are members of the cluster that a join is to, as people type
	// them; none for Init.
	Endpoints []string
	// Args are further flags of etcd, as NAME=VALUE.
	Args []string
	// Only and Skip are paths as users type them.
	Only, Skip []string
}

// HostTasks is the data of one run: a task for each phase family.
type HostTasks struct {
	Preflight preflight.Task
	pki       pki.Task
	Member    etcdhost.Task
	snapshots hostTimer
}

// InitPhases is etcd init, from top to bottom.
func InitPhases() []workflow.Phase[HostTasks] {
	return []workflow.Phase[HostTasks]{
		workflow.Lift(preflight.EtcdHostPhase(), (*HostTasks).preflightTask),
		workflow.Lift(pki.EtcdHostPhase(), (*HostTasks).pkiTask),
		workflow.Lift(etcdhost.KubeletPhase(), (*HostTasks).memberTask),
		workflow.Lift(etcdhost.MemberPhase(), (*HostTasks).memberTask),
		workflow.Lift(etcdhost.WaitPhase(), (*HostTasks).memberTask),
		snapshotsPhase(),
	}
}

// JoinPhases is etcd join, from top to bottom.
func JoinPhases() []workflow.Phase[HostTasks] {
	return []workflow.Phase[HostTasks]{
		workflow.Lift(preflight.EtcdHostPhase(), (*HostTasks).preflightTask),
		workflow.Lift(pki.EtcdMemberPhase(), (*HostTasks).pkiTask),
		workflow.Lift(etcdhost.CheckPhase(), (*HostTasks).memberTask),
		workflow.Lift(etcdhost.KubeletPhase(), (*HostTasks).memberTask),
		workflow.Lift(etcdhost.JoinPhase(), (*HostTasks).memberTask),
		workflow.Lift(etcdhost.WaitPhase(), (*HostTasks).memberTask),
		snapshotsPhase(),
	}
}

func (s *HostTasks) preflightTask() *preflight.Task { return &s.Preflight }

func (s *HostTasks) pkiTask() *pki.Task { return &s.pki }

func (s *HostTasks) memberTask() *etcdhost.Task { return &s.Member }

// Init makes this host the first member of an etcd cluster that has hosts
// of its own. Title gets the title of the run, notify its events.
func Init(ctx context.Context, a *app.App, in HostInput, title func(string), notify func(workflow.Event)) (*HostResult, error) {
	return makeHost(ctx, a, InitPhases(), in, title, notify)
}

// Join makes this host a further member. See Init.
func Join(ctx context.Context, a *app.App, in HostInput, title func(string), notify func(workflow.Event)) (*HostResult, error) {
	if len(in.Endpoints) == 0 {
		return nil, faults.CodeUsage.Fault("no member of the etcd cluster is named", nil, "name one or several that run: hactl etcd join https://ADDRESS:2379")
	}
	return makeHost(ctx, a, JoinPhases(), in, title, notify)
}

func makeHost(ctx context.Context, a *app.App, list []workflow.Phase[HostTasks], in HostInput, title func(string), notify func(workflow.Event)) (*HostResult, error) {
	o, err := app.Options(list, in.Only, in.Skip, notify, a.Now)
	if err != nil {
		return nil, err
	}
	in.Only = o.Only
	h, err := openHoster(ctx, a.Ports, in)
	if err != nil {
		return nil, err
	}
	defer h.Close()
	if err := h.Acquire(ctx, app.Command("hactl etcd "+h.verb(), in.Only)); err != nil {
		return nil, err
	}
	s, err := h.Tasks(ctx, list)
	if err != nil {
		return nil, err
	}
	if len(in.Only) == 0 {
		title(fmt.Sprintf("etcd %s of %s (%s)", h.verb(), s.Member.Name, s.Member.Address))
	}
	if err := workflow.Run(ctx, list, s, o); err != nil {
		return nil, err
	}
	return h.Result(ctx, s), nil
}

// Hoster makes an etcd host.
type Hoster struct {
	*app.Machine
	In   HostInput
	etcd membership.Dial
}

func openHoster(ctx context.Context, p app.Ports, in HostInput) (*Hoster, error) {
	return NewHoster(ctx, app.NewMachine(p, in.DryRun), in)
}

func NewHoster(ctx context.Context, m *app.Machine, in HostInput) (*Hoster, error) {
	h := &Hoster{Machine: m, In: in}
	if err := h.complete(ctx); err != nil {
		return nil, err
	}
	manifest := staticpod.Path(config.ManifestsDir, etcdmember.PodName)
	h.etcd = h.EtcdWith(h.In.CertDir, h.OwnMember(h.In.Name, h.In.Address.String(), etcdmember.UnitFile, manifest))
	return h, nil
}

// verb is "init" or "join".
func (h *Hoster) verb() string {
	if len(h.In.Endpoints) > 0 {
		return "join"
	}
	return "init"
}

// ownAddress returns the address of the default route, or without one the address of this machine's member or API server.
func (h *Hoster) ownAddress(ctx context.Context) (netip.Addr, error) {
	if address, err := h.Address(); err == nil {
		return address, nil
	}
	flags, err := MemberFlags(ctx, h.Host)
	if flags != nil {
		if address, err := netip.ParseAddr(etcd.HostOf(flags("initial-advertise-peer-urls"))); err == nil {
			return address, nil
		}
	}
	if address, err := netip.ParseAddr(etcd.HostOf(staticpods.ServerURL(ctx, h.Host))); err == nil {
		return address, nil
	}
	return netip.Addr{}, faults.CodeUsage.Fault("this machine has no default route to take its address from", err,
		"name the address at which the other hosts reach this one: --advertise-address")
}

var flagName = regexp.MustCompile(`^[a-z][a-z0-9-]*$`)

// complete fills in the defaults and refuses what cannot be written into a
// command line.
func (h *Hoster) complete(ctx context.Context) error {
	in := &h.In
	f, err := h.Facts(ctx, false, false)
	if err != nil {
		return err
	}
	in.Name = cmp.Or(in.Name, strings.ToLower(strings.TrimSpace(f.Hostname)))
	if !in.Address.IsValid() {
		if in.Address, err = h.ownAddress(ctx); err != nil {
			return err
		}
	}
	if bad := validation.IsDNS1123Subdomain(in.Name); len(bad) > 0 {
		return faults.CodeUsage.Fault(fmt.Sprintf("%q cannot be the name of an etcd host: %s", in.Name, bad[0]), nil, "choose another: --node-name NAME")
	}
	for _, dir := range []struct {
		flag, usual string
		into        *string
	}{{"--cert-dir", config.DefaultCertsDir, &in.CertDir}, {"--data-dir", config.DefaultEtcdDir, &in.DataDir}} {
		*dir.into = cmp.Or(*dir.into, dir.usual)
		if !filepath.IsAbs(*dir.into) || strings.ContainsAny(*dir.into, " \t\n\"'\\%$") {
			return faults.CodeUsage.Fault(dir.flag+" cannot be "+*dir.into, nil, "give an absolute path, without white space, quotes, \\, % and $")
		}
		*dir.into = filepath.Clean(*dir.into)
	}
	if in.Runtime != "" && !slices.Contains(etcdhost.Runtimes(), etcdhost.Runtime(in.Runtime)) {
		return faults.CodeUsage.Fault("--runtime cannot be "+in.Runtime, nil, "use static-pod or systemd")
	}
	for _, arg := range in.Args {
		name, _, hasValue := strings.Cut(arg, "=")
		if !hasValue || !flagName.MatchString(name) || !etcd.IsTuning(name) || strings.ContainsFunc(arg, unicode.IsControl) {
			return faults.CodeUsage.Fault(fmt.Sprintf("--etcd-arg cannot be %.80q", arg), errors.New("hactl sets the member's name, addresses and files"),
				"write another flag of etcd as NAME=VALUE, such as quota-backend-bytes=8589934592")
		}
	}
	for i, e := range in.Endpoints {
		if in.Endpoints[i], err = etcdhost.ParseEndpoint(e); err != nil {
			return err
		}
	}
	return nil
}

func (h *Hoster) Tasks(ctx context.Context, list []workflow.Phase[HostTasks]) (*HostTasks, error) {
	s := &HostTasks{Member: h.memberTask(), pki: h.pkiTask()}
	t := &s.Member
	if workflow.Needed(list, h.In.Only, func(p *workflow.Phase[HostTasks]) bool { return slices.Contains(p.Flags, "runtime") }) {
		if err := t.ChooseRuntime(ctx, etcdhost.Runtime(h.In.Runtime), h.Programs); err != nil {
			return nil, err
		}
	}
	if t.Runtime == etcdhost.StaticPod {
		if t.CRISocket == "" {
			var err error
			if t.CRISocket, err = cri.Detect(ctx, h.Host); err != nil {
				return nil, err
			}
		}
		h.OpenRuntime(t.CRISocket)
		t.Image = runningImage(ctx, t)
	}
	s.Preflight = h.preflightTask(t)
	h.preferNewImage(ctx, s)
	s.snapshots = h.snapshotTimer(ctx, t)
	return s, nil
}

func (h *Hoster) memberTask() etcdhost.Task {
	in := h.In
	image := config.Cluster{ImageRepository: cmp.Or(in.ImageRepository, config.DefaultImageRepository)}
	t := etcdhost.Task{
		Host: h.Host, Name: in.Name, Address: in.Address,
		CertDir: in.CertDir, DataDir: in.DataDir, Manifests: config.ManifestsDir,
		Image: image.EtcdImage(), CRISocket: in.CRISocket,
		Endpoints: in.Endpoints, Etcd: h.etcd, Reach: h.Reach, Now: h.Now, Imagined: h.Files != nil,
	}
	t.Tuning = map[string]string{}
	for _, arg := range in.Args {
		name, value, _ := strings.Cut(arg, "=")
		t.Tuning[name] = value
	}
	if h.LockEtcd != nil {
		t.Lock = func(ctx context.Context, endpoints []string) (context.Context, func(), error) {
			return h.LockEtcd(ctx, h.Host, in.CertDir, endpoints)
		}
	}
	t.Timeouts.Default()
	return t
}

// pkiTask uses ECDSA keys: they are made fast, and all clients of etcd support
// them.
func (h *Hoster) pkiTask() pki.Task {
	return pki.Task{
		Host: h.Host, Dir: h.In.CertDir, Algorithm: certs.ECDSAP256,
		NodeName: h.In.Name, AdvertiseAddress: h.In.Address,
		EtcdServerSANs: h.In.SANs, EtcdPeerSANs: h.In.SANs, Now: h.Now,
	}
}

func (h *Hoster) preflightTask(t *etcdhost.Task) preflight.Task {
	p := preflight.Task{
		Host: h.Host, Runtime: h.Runtime, NodeName: t.Name, AdvertiseAddress: t.Address, EtcdDataDir: t.DataDir,
		Ignore: h.In.Ignore, DryRun: h.In.DryRun, Now: h.Now,
		AlreadyInitialised: func(ctx context.Context) (bool, error) {
			have, err := t.Installed(ctx)
			return have != "", err
		},
	}
	if t.Runtime == etcdhost.StaticPod {
		p.Images = []string{t.Image}
	}
	if !h.In.DryRun { // it writes
		t.Sync = h.Sync
	}
	keys := h.pkiTask()
	p.Extra = append(t.Checks(), preflight.FileModes(h.Host, pki.KeyFiles(&keys)))
	h.Checks(&p)
	return p
}

// Status reports the health of this machine's etcd cluster. It changes nothing
// and takes two seconds at most. The error is of a machine that uses no etcd.
func Status(ctx context.Context, a *app.App, in HostInput) (*StatusResult, error) {
	h, err := openHoster(ctx, a.Ports, in)
	if err != nil {
		return nil, err
	}
	defer h.Close()
	access, stacked, err := h.access(ctx)
	if err != nil {
		return nil, err
	}
	task := &health.Task{Files: h.Host, Sync: h.MemberSync, Dial: func(ctx context.Context, a health.EtcdAccess) (etcd.Cluster, func() error, error) {
		return h.EtcdWith(a.CertDir, etcd.OverlayConfig{})(ctx, a.Endpoints)
	}}
	r := &StatusResult{Problems: []string{}, Etcd: health.EtcdOf(ctx, task, access), remove: "hactl etcd remove "}
	if stacked {
		r.remove = "hactl node remove "
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	r.judge()
	r.Advice = r.SlowDisks()
	r.Healthy = len(r.Problems) == 0
	return r, nil
}

// RemoveInput is what Remove needs from its caller.
type RemoveInput struct {
	HostInput
	// Member is the one to remove, by its name or its address.
	Member string
	// Force removes one that is alive.
	Force bool
}

// Remove takes a member out of the etcd cluster of this host. A removal
// that would cost the quorum is always refused. It may run again. Title gets the
// title of the run, notify its events.
func Remove(ctx context.Context, a *app.App, in RemoveInput, title func(string), notify func(workflow.Event)) (_ *RemoveResult, err error) {
	h, err := openHoster(ctx, a.Ports, in.HostInput)
	if err != nil {
		return nil, err
	}
	defer h.Close()
	if err := h.Acquire(ctx, "hactl etcd remove"); err != nil {
		return nil, err
	}
	host := h.memberTask()
	known, err := host.KnownURLs(ctx)
	if err != nil {
		return nil, err
	}
	cluster, hangUp, err := h.etcd(ctx, known)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, hangUp()) }()
	data, err := host.Data(ctx)
	if err != nil {
		return nil, err
	}
	t := &etcdhost.RemoveTask{
		Removal: membership.Removal{Etcd: cluster, Data: data, Limit: host.Timeouts.Etcd},
		Member:  in.Member, Force: in.Force,
	}
	before, unlisted := cluster.Members(ctx) // afterwards, the member that answers here may be gone
	title("removal of etcd member " + in.Member)
	if err := workflow.Run(ctx, etcdhost.RemovePhases(), t, workflow.Options{Notify: notify, Now: h.Now}); err != nil {
		return nil, err
	}
	if err := h.stopSnapshots(ctx, t, notify); err != nil {
		return nil, err
	}
	found := len(t.Members) > 0
	r := &RemoveResult{Member: in.Member, Found: found, DryRun: found && in.DryRun, Voters: t.VotersAfter}
	if found && unlisted == nil {
		var removed []etcd.Member
		for _, m := range t.Members {
			removed = append(removed, m.Member)
		}
		r.lists = h.compareLists(ctx, before, removed)
	}
	return r, nil
}

// stopSnapshots removes the timer for snapshots from this host if its own member was removed.
func (h *Hoster) stopSnapshots(ctx context.Context, t *etcdhost.RemoveTask, notify func(workflow.Event)) error {
	own := func(m etcd.MemberHealth) bool { return t.Data != nil && m.ID == t.Data.Member }
	if !slices.ContainsFunc(t.Members, own) || !autosnapshot.Made(ctx, h.Host) {
		return nil
	}
	list := []workflow.Phase[autosnapshot.Setup]{autosnapshot.DisablePhase()}
	return workflow.Run(ctx, list, &autosnapshot.Setup{Host: h.Host}, workflow.Options{Notify: notify, Now: h.Now})
}
