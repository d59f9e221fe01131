package recover

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/app"
	appetcd "github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/certs/certarchive"
	"github.com/hactl/hactl/phases/certs/pki"
	"github.com/hactl/hactl/phases/etcd/etcdhost"
	"github.com/hactl/hactl/phases/etcd/recovery"
	"github.com/hactl/hactl/phases/etcd/snapshot"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/templates/staticpod"
)

// savedHost is the etcd of a snapshot, if it has hosts of its own. An etcd host or a control
// plane that uses them has saved it.
type savedHost struct {
	content *snapshot.Content
	members []etcd.Member
	// certDir and dataDir are those of the host, "" if a control plane has saved the snapshot.
	certDir, dataDir string
	// sans are what its certificate has in addition to its own name and address.
	sans []string
	// images is the repository of its static pods, "" if it has none.
	images  string
	image   string // of its own etcd, "" if that was no pod
	ca, key []byte // of etcd; only the first host has the key
}

// openSavedHost returns nil if the snapshot is of a control plane with its own member.
func openSavedHost(ctx context.Context, content *snapshot.Content) (*savedHost, error) {
	files, err := content.Files(ctx)
	if err != nil {
		return nil, err
	}
	flags, err := appetcd.MemberFlags(ctx, files)
	external := health.LocalEtcd(ctx, files).External
	server := nodefiles.Any(ctx, files, staticpod.Path(config.ManifestsDir, roster.APIServer))
	if err != nil || server && external == nil || !server && flags == nil {
		return nil, err
	}
	s, ca := &savedHost{content: content}, ""
	for _, name := range []string{roster.APIServer, roster.Etcd} {
		if pod, err := staticpod.Read(ctx, files, config.ManifestsDir, name); err == nil {
			s.images = path.Dir(pod.Spec.Containers[0].Image)
			if name == roster.Etcd {
				s.image = staticpod.Main(pod).Image
			}
		}
	}
	if flags == nil {
		ca = external.CAFile
	} else {
		ca = flags("trusted-ca-file")
		s.certDir, s.dataDir = path.Dir(path.Dir(ca)), flags("data-dir")
		own := []string{flags("name"), etcd.HostOf(flags("initial-advertise-peer-urls"))}
		data, _ := files.ReadFile(ctx, flags("cert-file"))
		if list, err := certs.ParseCerts(data); err == nil {
			for _, ip := range list[0].IPAddresses {
				s.sans = append(s.sans, ip.String())
			}
			s.sans = slices.DeleteFunc(append(s.sans, list[0].DNSNames...), func(name string) bool { return slices.Contains(own, name) })
		}
	}
	if s.ca, err = files.ReadFile(ctx, ca); err == nil {
		s.key, err = nodefiles.ReadIfExists(ctx, files, strings.TrimSuffix(ca, ".crt")+".key")
	}
	if err != nil {
		return nil, faults.CodeUnsafe.Fault("the snapshot does not have the CA of etcd", err).With(
			faults.Here.Run("use another snapshot", "hactl etcd snapshot list"))
	}
	if s.members, err = content.Members(); err != nil {
		return nil, err
	}
	return s, roster.CheckMembers(s.members)
}

// restoringHost is the data of one run of Restore on an etcd host: an etcd init with the CA and
// the data of the snapshot.
type restoringHost struct {
	*appetcd.HostTasks
	files    certarchive.Import
	data     recovery.Snapshot
	recorder recorder
}

// restoreHostPhases is recover on an etcd host with a snapshot, from top to bottom.
func restoreHostPhases() []workflow.Phase[restoringHost] {
	data := func(r *restoringHost) *recovery.Snapshot { return &r.data }
	list := []workflow.Phase[restoringHost]{workflow.Lift(recovery.CheckPhase(), data)}
	for _, p := range appetcd.InitPhases() {
		switch p.Name {
		case pki.EtcdHostPhase().Name:
			files := workflow.Lift(certarchive.InstallPhase(), func(r *restoringHost) *certarchive.Import { return &r.files })
			list = append(list, workflow.Lift(recovery.ConfirmPhase(), data), files)
		case etcdhost.MemberPhase().Name:
			list = append(list, workflow.Lift(recovery.RestorePhase(), data))
		}
		list = append(list, workflow.Lift(p, func(r *restoringHost) *appetcd.HostTasks { return r.HostTasks }))
	}
	return append(list, sharing(workflow.Lift(recovery.RestoredPhase(), data), func(r *restoringHost) *recorder { return &r.recorder }))
}

// restoreHost makes this machine the first member of an etcd with the data of the snapshot.
func restoreHost(ctx context.Context, m *app.Machine, in RestoreInput, saved *savedHost, title func(string), notify func(workflow.Event)) (*RestoredHostResult, error) {
	c := in.Config
	if !c.Cluster.ControlPlaneEndpoint.IsZero() {
		return nil, faults.CodeUsage.Fault("the snapshot is of an etcd that has hosts of its own, and they do not have a control-plane endpoint", nil,
			"leave out --control-plane-endpoint")
	}
	h, err := appetcd.NewHoster(ctx, m, appetcd.HostInput{
		Name: c.Node.Name, Address: c.Local.Address, SANs: saved.sans, CertDir: saved.certDir, DataDir: saved.dataDir,
		ImageRepository: saved.images, Ignore: c.Node.IgnorePreflight, DryRun: in.DryRun,
	})
	if err != nil {
		return nil, err
	}
	tasks, err := h.Tasks(ctx, appetcd.InitPhases())
	if err != nil {
		return nil, err
	}
	if tasks.Member.Runtime != etcdhost.Systemd {
		ran := config.Cluster{ImageRepository: cmp.Or(saved.images, config.DefaultImageRepository)}
		ran.Running.Etcd = saved.content.EtcdVersion + "-0"
		tasks.Member.Image = cmp.Or(saved.image, ran.EtcdImage())
		tasks.Preflight.Images = []string{tasks.Member.Image}
	}
	version, err := tasks.Member.Version(ctx)
	if err == nil {
		err = saved.content.CheckVersion(version)
	}
	if err != nil {
		return nil, err
	}
	if was, now := saved.content.EtcdVersion, release.Etcd(version).Minor(); now != "" && now != release.Etcd(was).Minor() {
		notify(m.Warning(fmt.Sprintf("the snapshot is of etcd %s, and this host runs %s: all further members need that version, too", was, version)))
	}
	r := &restoringHost{HostTasks: tasks, files: certarchive.Import{Host: m.Host, Etcd: true, Bundle: saved.authority(h.In.CertDir)}}
	r.recorder = recorder{m, saved.content, in.File}
	result := &RestoredHostResult{Snapshot: saved.content.Stored, Endpoints: etcd.Endpoints(saved.members)}
	own, err := nodefiles.ReadIfExists(ctx, m.Host, path.Join(h.In.CertDir, "etcd/ca.crt"))
	if err != nil {
		return nil, err
	}
	result.NewCA = saved.key == nil && !bytes.Equal(own, saved.ca)
	if r.data, err = hostData(h, in, saved, &tasks.Member, result.NewCA); err != nil {
		return nil, err
	}
	tasks.Member.Restored = r.data.Unfinished
	installed := tasks.Preflight.AlreadyInitialised
	tasks.Preflight.AlreadyInitialised = func(ctx context.Context) (bool, error) {
		have, err := installed(ctx)
		return have || r.data.Unfinished(ctx), err
	}
	title(fmt.Sprintf("recovery of etcd on %s, with its data of %s", tasks.Member.Name, at(saved.content.Time)))
	list := restoreHostPhases()
	if err := workflow.Run(ctx, list, r, workflow.Options{Notify: app.Visible(list, notify), Now: m.Now}); err != nil {
		return nil, err
	}
	result.HostResult, result.plan = *h.Result(ctx, tasks), r.data.Text
	return result, nil
}

// authority returns the CA of etcd as files for a host, none if its key is not there: then the
// host makes a new one.
func (s *savedHost) authority(certDir string) *certarchive.Bundle {
	b := &certarchive.Bundle{Layout: certarchive.EtcdLayout(certDir, certarchive.ForMember), Files: certarchive.Files{}}
	if s.key != nil {
		b.Files["etcd/ca.crt"], b.Files["etcd/ca.key"] = certarchive.Content{Data: s.ca}, certarchive.Content{Data: s.key}
	}
	return b
}

// hostData makes the task that restores the database.
func hostData(h *appetcd.Hoster, in RestoreInput, saved *savedHost, t *etcdhost.Task, newCA bool) (recovery.Snapshot, error) {
	var names []string
	var servers []config.HostPort
	for _, m := range saved.members {
		names = append(names, etcd.Describe(m))
		for _, raw := range m.ClientURLs {
			u, err := url.Parse(raw)
			if err != nil {
				return recovery.Snapshot{}, err
			}
			server, err := config.ParseHostPort(u.Host)
			if err != nil {
				return recovery.Snapshot{}, err
			}
			servers = append(servers, server)
		}
	}
	text := fmt.Sprintf(`This machine becomes the first etcd host again, with the data of %s.
What was written later is lost.
The old etcd hosts (%s) must be off or empty: with their old data
they could form a cluster of their own, and API servers would write to it.
`, at(saved.content.Time), strings.Join(names, ", "))
	if newCA {
		text += `The snapshot does not have the key of etcd's CA, so the API servers will need new credentials.
A snapshot that the first etcd host saved has it.
`
	}
	return recovery.Snapshot{
		Host: h.Host, DataDir: t.DataDir, ID: saved.content.ID, Ask: in.Ask, DryRun: in.DryRun, Dial: h.DialTCP, CA: saved.ca, Servers: servers,
		Join:        "add this host to it; on its first host",
		JoinCommand: "hactl etcd credentials export --for-member NAME=ADDRESS",
		Discard:     etcd.SetAside(t.DataDir),
		Room:        func(ctx context.Context) error { return saved.content.CheckSpace(ctx, h.Host, t.DataDir) },
		Restore: func(ctx context.Context, to database.Dirs) error {
			defer database.ShowRestore(ctx, to, saved.content.Size)()
			return recorder{h.Machine, saved.content, in.File}.restore(ctx, t.Name, t.PeerURL(), t.DataDir, to)
		},
		Text: text,
	}, nil
}

// RestoredHostResult is the result of Restore on an etcd host.
type RestoredHostResult struct {
	appetcd.HostResult
	Snapshot snapshot.Stored `json:"snapshot"`
	// Endpoints are the client URLs of the old members, which API servers use.
	Endpoints []string `json:"endpoints"`
	// NewCA says that the API servers need new credentials.
	NewCA bool `json:"newCA"`

	plan string
}

// Text writes the result for people.
func (r *RestoredHostResult) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("")
	if r.DryRun != nil {
		p.Line("%s", strings.TrimSpace(r.plan))
		return p.Err
	}
	p.Line("etcd works again, at %s, with its data of %s.", r.URL, at(r.Snapshot.Time))
	if !slices.Contains(r.Endpoints, r.URL) {
		p.Line("")
		p.Line("The API servers look for it at %s.", strings.Join(r.Endpoints, ", "))
		p.Line("Change this on each control plane: --etcd-servers in %s", staticpod.Path(config.ManifestsDir, roster.APIServer))
		p.Line("Then change the endpoints in ConfigMap kube-system/kubeadm-config.")
	}
	if r.NewCA {
		files := strings.Join(pki.EtcdClientFiles(), " ")
		p.Line("")
		p.Line("etcd has a new CA. For new credentials of the API servers, here:")
		p.Line("  hactl etcd credentials export")
		p.Line("On each control plane, import them in place of the old ones, and restart the API server:")
		p.Line("  cd %s && mkdir old && mv %s old", config.DefaultCertsDir, files)
		p.Line("  hactl etcd credentials import FILE")
		p.Line("  pkill -KILL -x kube-apiserver") // without etcd, it ignores other signals
	} else {
		p.Line("The API servers go on with it.")
	}
	p.Line("")
	p.Line("Make it three or five again. For each further host, here:")
	r.Joins(p)
	return p.Err
}
