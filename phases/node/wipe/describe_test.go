package wipe

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func TestKeyForEtcdIsDeletedOnlyIfAJoinHasCopiedIt(t *testing.T) {
	const key = config.DefaultCertsDir + "/apiserver-etcd-client.key"
	server := &corev1.Pod{Spec: corev1.PodSpec{
		Containers: []corev1.Container{{
			Command:      []string{"kube-apiserver", "--etcd-keyfile=" + key},
			VolumeMounts: []corev1.VolumeMount{{Name: "certs", MountPath: config.DefaultCertsDir}},
		}},
		Volumes: []corev1.Volume{{
			Name: "certs", VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: config.DefaultCertsDir}},
		}},
	}}
	for _, c := range []struct {
		use               string
		runsEtcd, deleted bool
	}{{use: nodefiles.UseJoin, deleted: true}, {use: nodefiles.UseJoin, runsEtcd: true}, {use: nodefiles.UseInit}} {
		m := newMachine(t, nodeinfo.ControlPlane)
		if c.runsEtcd {
			m.write(etcdmember.Unit().File, []byte("unit"))
		}
		m.Record.describeEtcdClient(t.Context(), m.Host, server, &nodefiles.Record{Use: c.use})
		if slices.Contains(m.Record.Copies, key) != c.deleted {
			t.Errorf("%+v: the copies are %q", c, m.Record.Copies)
		}
	}
}
