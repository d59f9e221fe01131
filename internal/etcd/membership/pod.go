package membership

import (
	"cmp"
	"context"
	"path"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/templates/staticpod"
)

// Pod returns the static pod of a member with that initial cluster. The extra
// flags override its own. It may take limit to start.
func Pod(s etcd.Setup, image string, in etcd.Initial, extra []config.Arg, limit time.Duration) staticpod.Pod {
	s.Version = cmp.Or(s.Version, roster.Tag(image))
	return staticpod.Pod{
		Name: etcdmember.PodName, Image: image, Command: staticpod.Command(etcdmember.PodName, s.Flags(in), extra),
		Mounts: []staticpod.Mount{
			staticpod.Same("etcd-data", s.DataDir, false, corev1.HostPathDirectoryOrCreate),
			staticpod.Same("etcd-certs", s.CertDir, false, corev1.HostPathDirectoryOrCreate),
		},
		Annotations: map[string]string{roster.ClientURLs: etcd.ClientURL(s.Address.String())},
		CPU:         "100m", Memory: "100Mi",
		ProbeHost: etcd.Loopback(s.Address), ProbePort: etcd.MetricsPort, ProbeScheme: corev1.URISchemeHTTP,
		LivePath: "/livez", ReadyPath: "/readyz", StartupPath: "/readyz",
		StartupLimit: limit,
	}
}

// Flags returns the value of a flag on etcd's command line, "" if it is not
// set.
type Flags func(name string) string

// PodFlags are those of a pod, also where it sets them through etcd's environment variables.
// The directories of the data and the log are those on the node, not in the container.
func PodFlags(pod *corev1.Pod) Flags { return etcdmember.OfPod(pod).Flag }

// WordFlags are those of a command line.
func WordFlags(words []string) Flags {
	return etcdmember.Member{Command: words}.Flag
}

// ReadFlags reads those of the manifest in a directory, nil if there is none.
func ReadFlags(ctx context.Context, files staticpod.Files, dir string) (Flags, error) {
	pod := etcdmember.PodAt(staticpod.Path(dir, etcdmember.PodName))
	return pod.ReadFlags(ctx, files, pod.File)
}

// LogDir is where the write-ahead log lies, if the data lies in dataDir unless
// the flags say otherwise.
func (f Flags) LogDir(dataDir string) string {
	return cmp.Or(f("wal-dir"), nodefiles.WAL(cmp.Or(f("data-dir"), dataDir)))
}

// DataMoves reports whether a member with the flags next would look for its data or its log in
// another directory, and names both.
func (f Flags) DataMoves(next Flags) (from, to string, moves bool) {
	for _, dirs := range [][2]string{{f("data-dir"), next("data-dir")}, {f.LogDir(""), next.LogDir("")}} {
		if path.Clean(dirs[0]) != path.Clean(dirs[1]) {
			return dirs[0], dirs[1], true
		}
	}
	return "", "", false
}

// ClientURLs returns the client URLs that the member advertises, and those at which the
// other members of its initial cluster usually answer.
func (f Flags) ClientURLs() []string {
	urls := strings.Split(f("advertise-client-urls"), ",")
	for _, peer := range etcd.InitialPeers(f("initial-cluster")) {
		if host := etcd.HostOf(peer); roster.IsHost(host) {
			urls = append(urls, etcd.ClientURL(host))
		}
	}
	return urls
}

// Initial returns the initial cluster that the flags describe.
func (f Flags) Initial() *etcd.Initial {
	return &etcd.Initial{Cluster: f("initial-cluster"), State: f("initial-cluster-state")}
}

// Is reports whether the flags belong to a member with that name and peer URL.
func (f Flags) Is(name, peer string) bool {
	return f("name") == name && f("initial-advertise-peer-urls") == peer
}
