package recover

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/phases/certs/certarchive"
	"github.com/hactl/hactl/phases/etcd/snapshot"
	"github.com/hactl/hactl/templates/staticpod"
)

// keepNames adds to the configuration the names that only the saved certificates have.
func (s *savedCluster) keepNames(ctx context.Context, c *config.Init) {
	cl := &c.Cluster
	ofNode := []string{s.content.Node, s.address.String(), c.Node.Name, c.Local.Address.String()}
	ofMember := []string{"localhost", "127.0.0.1", "::1"}
	ofCluster := []string{
		s.endpoint.Host, cl.ControlPlaneEndpoint.Host, "kubernetes", "kubernetes.default", "kubernetes.default.svc",
		"kubernetes.default.svc." + cl.Networking.DNSDomain,
	}
	for _, subnet := range cl.Networking.ServiceSubnets {
		ofCluster = append(ofCluster, subnet.Masked().Addr().Next().String())
	}
	keep := func(file string, usual []string, configured *[]string) {
		data, _ := s.node.ReadFile(ctx, path.Join(cl.CertificatesDir, file))
		list, err := certs.ParseCerts(data)
		if err != nil {
			return
		}
		names := slices.Clone(list[0].DNSNames)
		for _, ip := range list[0].IPAddresses {
			names = append(names, ip.String())
		}
		for _, name := range names {
			switch {
			case slices.Contains(slices.Concat(ofNode, usual, *configured), name):
			case !roster.IsHost(strings.TrimPrefix(name, "*.")):
				s.warnf("%q in the saved %s is not a valid name, and is not restored", name, file)
			default:
				*configured = append(*configured, name)
				s.warnf("the saved %s is also for %s; that name is now in the configuration of the cluster", file, name)
			}
		}
	}
	keep("apiserver.crt", ofCluster, &cl.APIServerSANs)
	if cl.Etcd.Local == nil {
		return
	}
	keep("etcd/server.crt", ofMember, &cl.Etcd.Local.ServerCertSANs)
	keep("etcd/peer.crt", ofMember, &cl.Etcd.Local.PeerCertSANs)
}

// keepFiles adds the further static pods to the bundle, and the saved files that any static pod
// mounts. Files that the machine has stay. It returns the directories that the pods need.
func (s *savedCluster) keepFiles(ctx context.Context, machine host.Files, b *certarchive.Bundle, c *config.Init) (dirs []string) {
	add := func(file string) {
		data, _ := s.node.ReadFile(ctx, file)
		have, err := machine.ReadFile(ctx, file)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			b.Files[b.Layout.Name(file)] = certarchive.Content{Data: data}
		case !bytes.Equal(have, data):
			s.foreign = append(s.foreign, file)
			s.warnf("%s differs from the saved file, and stays as it is", file)
		}
	}
	for file, pod := range snapshot.StaticPods(ctx, s.node) {
		switch data, _ := s.node.ReadFile(ctx, file); {
		case !slices.Contains(staticpods.Components(), pod.Name):
			add(file)
			if s.address != c.Local.Address && slices.Contains(addressShape.FindAllString(string(data), -1), s.address.String()) {
				s.warnf("%s has the address of the saved node, %s; check it after the restore", file, s.address)
			}
		case file != staticpod.Path(config.ManifestsDir, pod.Name):
			s.warnf("%s is not restored, because it is a second manifest of %s", file, pod.Name)
			continue
		}
		for _, v := range pod.Spec.Volumes {
			if v.HostPath == nil || isGenerated(v.HostPath.Path, b.Layout.Dir) {
				continue
			}
			mounted := path.Clean(v.HostPath.Path)
			for _, saved := range s.content.Paths() {
				if strings.HasPrefix(saved+"/", mounted+"/") && !isGenerated(saved, b.Layout.Dir) {
					add(saved)
				}
			}
			switch kind := *cmp.Or(v.HostPath.Type, new(corev1.HostPathUnset)); {
			case nodefiles.Any(ctx, machine, mounted), nodefiles.Any(ctx, s.node, mounted), kind == corev1.HostPathDirectoryOrCreate:
			case kind == corev1.HostPathDirectory:
				dirs = append(dirs, mounted)
				s.warnf("%s mounts %s, which the snapshot does not have; it will be empty", pod.Name, mounted)
			default:
				s.warnf("%s mounts %s, which the snapshot does not have; copy it to this machine", pod.Name, mounted)
			}
		}
	}
	return dirs
}

// isGenerated reports whether the restore makes its own version of a file of the saved node.
func isGenerated(file, certDir string) bool {
	leaves := []string{
		"apiserver", "apiserver-kubelet-client", "apiserver-etcd-client", "front-proxy-client",
		"etcd/server", "etcd/peer", "etcd/healthcheck-client",
	}
	return file == nodefiles.JournalPath || strings.HasPrefix(file, config.ManifestsDir+"/") ||
		path.Dir(file) == config.KubernetesDir && slices.Contains(nodefiles.KubeconfigNames(), path.Base(file)) ||
		slices.Contains(leaves, strings.TrimSuffix(strings.TrimPrefix(file, certDir+"/"), path.Ext(file)))
}

// nodeObject returns the Node that this machine takes the place of: its own, or else that of the
// saved node. It is nil if only a KMS can read it.
func (s *savedCluster) nodeObject(name string) *corev1.Node {
	for _, name := range []string{name, s.content.Node} {
		for i, n := range s.planes {
			if n.Name == name && n.Labels[corev1.LabelHostname] != "" {
				return &s.planes[i]
			}
		}
	}
	return nil
}
