package etcd

import (
	"cmp"
	"context"
	"io"
	"net/netip"
	"strings"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/certs/pki"
	"github.com/hactl/hactl/phases/etcd/etcdmove"
	"github.com/hactl/hactl/phases/etcd/member"
	"github.com/hactl/hactl/templates/staticpod"
)

// MoveInput is what the steps of a move need from their caller.
type MoveInput struct {
	// Local has the settings of a new member; nil means those of the cluster, or the defaults.
	Local  *config.LocalEtcd
	DryRun bool
	// AllowOutage lets a member that runs as a service restart although etcd has no quorum without it.
	AllowOutage bool
}

// mover is a control plane while etcd moves.
type mover struct {
	m       *app.Machine
	config  *config.Init
	task    etcdmove.Task
	member  member.JoinTask
	service etcdmove.Takeover
	pki     pki.Task
}

func (v *mover) topologyTask() *etcdmove.Task    { return &v.task }
func (v *mover) memberTask() *member.JoinTask    { return &v.member }
func (v *mover) serviceTask() *etcdmove.Takeover { return &v.service }
func (v *mover) pkiTask() *pki.Task              { return &v.pki }

func openMover(ctx context.Context, m *app.Machine) (*mover, error) {
	own, err := m.OwnServer(ctx)
	if err != nil {
		return nil, err
	}
	at, err := netip.ParseAddrPort(strings.TrimPrefix(own, "https://"))
	if err != nil {
		return nil, faults.CodeUsage.Fault("this machine is not a control plane", nil, "on an etcd host, use hactl etcd join and hactl etcd remove")
	}
	m.ConnectRunning(ctx, own, "")
	cluster, err := m.Fetch(ctx, own)
	if err != nil {
		return nil, err
	}
	if cluster.Datastore != nil {
		return nil, faults.CodeUsage.Fault("this cluster keeps its data in "+string(cluster.Datastore.Type), nil, "first run: hactl datastore migrate --to etcd")
	}
	if err := m.MayBegin(ctx, app.Reconfiguration, m.API); err != nil {
		return nil, err
	}
	names, err := m.Names(ctx)
	if err != nil {
		return nil, err
	}
	socket, err := m.RuntimeSocket(ctx)
	if err != nil {
		return nil, err
	}
	m.OpenRuntime(socket)
	server, err := staticpod.Read(ctx, m.Host, config.ManifestsDir, roster.APIServer)
	if err != nil {
		return nil, err
	}
	v := &mover{m: m, config: config.NewInit()}
	c := v.config
	c.Cluster, c.Node.Name, c.Local.Address, c.Local.Port = *cluster, names[0], at.Addr(), at.Port()
	c.Default()
	prefix, _ := staticpod.Flag(server, "etcd-prefix")
	v.task = etcdmove.Task{
		Node: staticpods.Node{Host: m.Host, Runtime: m.Runtime, Name: names[0]}, Address: at.Addr(), CertDir: c.Cluster.CertificatesDir,
		Client: app.EtcdOfServer(server), Prefix: cmp.Or(prefix, "/registry"), Recorded: c.Cluster.Etcd,
		Timeouts: c.Timeouts, Now: m.Now, Imagined: m.Files != nil,
	}
	return v, v.connect(ctx)
}

func (v *mover) connect(ctx context.Context) error {
	t, m := &v.task, v.m
	cluster, hangUp, err := m.DialExternalEtcd(ctx, m.Host, t.Client)
	if err != nil {
		return err
	}
	m.Closers = append(m.Closers, func() { _ = hangUp() })
	if t.Etcd = cluster; t.Imagined {
		own := m.OwnMember(t.Name, t.Address.String(), staticpod.Path(config.ManifestsDir, member.Name))
		own.Now = m.Now
		t.Etcd = etcd.NewOverlay(cluster, own)
	}
	store, closeStore, err := m.DialStore(ctx, m.Host, t.Client)
	if err != nil {
		return err
	}
	t.Store, m.Closers = store, append(m.Closers, func() { _ = closeStore() })
	return nil
}

// move runs the phases of one command on this control plane.
func move(ctx context.Context, a *app.App, in MoveInput, verb string, notify func(workflow.Event), run func(*mover, workflow.Options) error) (*MoveResult, error) {
	m, err := a.Begin(ctx, in.DryRun, "hactl etcd move "+verb)
	if err != nil {
		return nil, err
	}
	defer m.Close()
	v, err := openMover(ctx, m)
	if err == nil {
		err = run(v, workflow.Options{Notify: notify, Now: m.Now})
	}
	if err != nil {
		return nil, err
	}
	r := &MoveResult{Node: v.task.Name, Backup: v.task.Backup, verb: verb}
	if verb != "check" {
		r.DryRun = m.Report()
	}
	members, err := v.task.Etcd.Members(ctx)
	for _, each := range members {
		if !each.Learner {
			r.Voters = append(r.Voters, each.Title())
		}
	}
	if err != nil {
		notify(m.Warning("etcd does not list its members: " + err.Error()))
	}
	return r, nil
}

// MoveCheck refuses an etcd that cannot move, and changes nothing. Title gets the title of the run,
// notify its events.
func MoveCheck(ctx context.Context, a *app.App, in MoveInput, title func(string), notify func(workflow.Event)) (*MoveResult, error) {
	in.DryRun = true
	return move(ctx, a, in, "check", notify, func(v *mover, o workflow.Options) error {
		title("check of etcd before a move")
		return workflow.Run(ctx, []workflow.Phase[etcdmove.Task]{etcdmove.CheckPhase()}, &v.task, o)
	})
}

// MoveOut takes this control plane's member out of an etcd that has moved to other hosts. See MoveCheck.
func MoveOut(ctx context.Context, a *app.App, in MoveInput, title func(string), notify func(workflow.Event)) (*MoveResult, error) {
	return move(ctx, a, in, "out", notify, func(v *mover, o workflow.Options) error {
		title("move of etcd out of " + v.task.Name)
		return workflow.Run(ctx, etcdmove.OutPhases(), &v.task, o)
	})
}

// MoveIn gives this control plane a member of the etcd that its API server uses. See MoveCheck.
func MoveIn(ctx context.Context, a *app.App, in MoveInput, title func(string), notify func(workflow.Event)) (*MoveResult, error) {
	return move(ctx, a, in, "in", notify, func(v *mover, o workflow.Options) error {
		if err := v.fillMember(ctx, in, notify); err != nil {
			return err
		}
		title("move of etcd into " + v.task.Name)
		return workflow.Run(ctx, moveInPhases(), v, o)
	})
}

func moveInPhases() []workflow.Phase[mover] {
	return []workflow.Phase[mover]{
		workflow.Lift(etcdmove.CheckPhase(), (*mover).topologyTask),
		{Name: "service", Title: "compare the settings with those of the present members", Apply: func(ctx context.Context, v *mover) error {
			if err := v.service.CheckService(ctx); err != nil {
				return err
			}
			return v.task.CheckQuota(v.service.Local)
		}},
		workflow.Lift(etcdmove.AuthorityPhase(), (*mover).topologyTask),
		{Name: "image", Title: "pull the image that fits the members", Apply: chooseImage},
		workflow.Lift(pki.EtcdMemberPhase(), (*mover).pkiTask),
		workflow.Lift(pki.EtcdClientPhase(), (*mover).pkiTask),
		workflow.Lift(etcdmove.TakeoverPhase(), (*mover).serviceTask),
		workflow.Lift(member.JoinPhase(), (*mover).memberTask),
		{Name: "journal", Title: "note that this node has a member", Apply: func(ctx context.Context, v *mover) error {
			return v.task.NoteDataDir(ctx, v.config.Cluster.Etcd.Local.DataDir)
		}},
	}
}

func (v *mover) fillMember(ctx context.Context, in MoveInput, notify func(workflow.Event)) error {
	m, c, t := v.m, v.config, &v.task
	if nodefiles.Any(ctx, m.Host, etcdmove.Left) {
		return faults.CodeUnsafe.Fault("this node's earlier member has left, and its data is still in place", nil, "first finish that: hactl etcd move out")
	}
	local := *cmp.Or(in.Local, c.Cluster.Etcd.Local, &config.LocalEtcd{})
	local.DataDir = cmp.Or(local.DataDir, config.DefaultEtcdDir)
	c.Cluster.Etcd = config.Etcd{Local: &local}
	if err := m.LoadJournal(ctx); err != nil {
		return err
	}
	patches, err := m.Patches(ctx, "", notify)
	if err != nil {
		return err
	}
	v.pki = pki.Task{
		Host: m.Host, Dir: t.CertDir, Algorithm: app.AlgorithmOf(&c.Cluster), Validity: c.Cluster.CertificateValidity,
		NodeName: t.Name, AdvertiseAddress: t.Address, EtcdServerSANs: local.ServerCertSANs, EtcdPeerSANs: local.PeerCertSANs, Now: m.Now,
	}
	v.member = member.JoinTask{
		Task: m.PlaneTasks(&app.NodeTasks{}, c, nil, m.API, false), API: m.API, Disk: m.Host, Now: m.Now, Endpoints: t.Client.Endpoints,
		Etcd: func(context.Context, []string) (etcd.Cluster, func() error, error) {
			return t.Etcd, func() error { return nil }, nil
		},
		// A join ends all pods of a node with its etcd; this API server serves clients.
		Forget: func(ctx context.Context, _ bool) error { return t.AwaitPodGone(ctx) },
	}
	if v.member.Patches = patches; !t.Imagined {
		watch := crashlog.NewWatch(m.Runtime, etcdmember.PodName)
		v.member.Crashed = watch.Crashed
		v.member.Restart = func(ctx context.Context) error { return t.Restart(ctx, etcdmember.PodName, watch) }
	}
	v.service = etcdmove.Takeover{Task: t, Local: &local, Write: v.member.Write, Crashed: v.member.Crashed, Turn: membership.Turn{
		API: m.API, Name: t.Name, Now: m.Now, What: "this node may restart its etcd member",
		Limit: 2 * c.Timeouts.ControlPlane, Again: "then run the same command again",
	}}
	v.service.AllowOutage = in.AllowOutage
	return nil
}

func chooseImage(ctx context.Context, v *mover) error {
	c := &v.config.Cluster
	c.Running.Etcd = v.task.Tag(cmp.Or(c.Etcd.Local.ImageTag, v.member.OwnTag(ctx), c.EtcdTag()))
	if tag := c.Etcd.Local.ImageTag; tag != "" && config.Minor(tag) != config.Minor(c.Running.Etcd) {
		return faults.CodePreflight.Fault("etcd.local.imageTag is "+tag+", and the members run "+config.Minor(c.Running.Etcd), nil, "remove it, and upgrade etcd after the move")
	}
	return v.task.Pull(ctx, c.EtcdImage())
}

// MoveResult is the result of MoveCheck, MoveIn and MoveOut.
type MoveResult struct {
	Node string `json:"node"`
	// Voters are the voting members afterwards.
	Voters []string `json:"voters,omitempty"`
	// Backup is the directory with the data of a member that this run has taken out.
	Backup string         `json:"backup,omitempty"`
	DryRun *report.DryRun `json:"dryRun,omitempty"`

	verb string
}

// Text writes the result for people.
func (r *MoveResult) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("")
	switch {
	case r.DryRun != nil:
		r.DryRun.Print(p)
		return p.Err
	case r.verb == "in":
		p.Line("%s has a voting member of etcd. When all control planes have one, set etcd.local and run:", r.Node)
		p.Line("  hactl apply --move-etcd --config FILE")
	case r.verb == "out":
		p.Line("%s has no member of etcd.", r.Node)
	default:
		p.Line("etcd can move.")
	}
	if r.Backup != "" {
		p.Line("Its data is kept in %s.", r.Backup)
	}
	p.Line("Voting members: %s", strings.Join(r.Voters, ", "))
	return p.Err
}
