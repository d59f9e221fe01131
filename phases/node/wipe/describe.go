package wipe

import (
	"cmp"
	"context"
	"path"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/etcdservice"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/templates/staticpod"
)

// Describe adds what the files of a host say to a record that has its name and role. Whatever it cannot read, or an
// interrupted removal has deleted, keeps its value.
func Describe(ctx context.Context, files host.Files, r *Record) {
	journal, _ := nodefiles.ReadJournal(ctx, files) // the manifests say the same
	journal = cmp.Or(journal, &nodefiles.Record{})
	r.Certs = cmp.Or(r.Certs, journal.Config["clusterConfiguration.certificatesDir"])
	r.Data = cmp.Or(r.Data, journal.EtcdDataDir)
	if cluster, _ := nodefiles.Cluster(ctx, files, ""); cluster != nil {
		r.Certs = cmp.Or(r.Certs, cluster.CertificatesDir)
	}
	for _, source := range []etcdmember.Source{etcdmember.Pod(), etcdmember.Unit()} {
		if member, err := source.Read(ctx, files, source.File); err == nil {
			r.Data = member.DataDir()
			r.LogDir = member.SeparateLogDir()
			id, _ := readData(ctx, files, member.LogDir())
			r.Cluster.EtcdID = cmp.Or(id, r.Cluster.EtcdID)
		}
	}
	server, err := staticpod.Read(ctx, files, config.ManifestsDir, roster.APIServer)
	if err != nil {
		return
	}
	r.describeEtcdClient(ctx, files, server, journal)
}

// describeEtcdClient notes the key with which an API server reaches an external etcd, because a reset keeps that.
func (r *Record) describeEtcdClient(ctx context.Context, files host.Files, server *corev1.Pod, journal *nodefiles.Record) {
	onHost := func(flag string) string {
		inPod, _ := staticpod.Flag(server, flag)
		file, _ := staticpod.HostPath(server, inPod)
		return file
	}
	key := onHost("etcd-keyfile")
	if key == "" {
		return
	}
	// A join gets these files from the control planes that stay, but an etcd on this host may use them too.
	isCopy := journal.Use == nodefiles.UseJoin && strings.HasPrefix(key, r.certDir()+"/")
	if isCopy && !runsEtcd(ctx, files) {
		r.Copies = []string{key, onHost("etcd-certfile")}
	}
	r.Foreign = append(r.Foreign,
		nodeinfo.Kept{Path: key, Content: "your key for etcd, with which all data can be read and changed"},
		nodeinfo.Kept{Path: path.Join(r.certDir(), "etcd/ca.key"), Content: "the key of etcd's CA"})
}

func (r *Record) certDir() string { return cmp.Or(r.Certs, config.DefaultCertsDir) }

func (r *Record) dataDir() string { return cmp.Or(r.Data, config.DefaultEtcdDir) }

// runsEtcd reports whether a host has the manifest or the unit of a member.
func runsEtcd(ctx context.Context, files host.Files) bool {
	return nodefiles.Any(ctx, files, etcdmember.Pod().File, etcdmember.Unit().File, etcdservice.UnitFile)
}
