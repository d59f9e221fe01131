package bootstrap_test

import (
	"errors"
	"maps"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/phases/bootstrap/discovery"
	"github.com/hactl/hactl/phases/bootstrap/publish"
)

// refusedJoin runs join, which must be refused with the exit code and by all
// of the words, and change nothing.
func refusedJoin(w *apptest.JoinWorld, in bootstrap.JoinInput, code faults.Code, words ...string) {
	w.T.Helper()
	before := w.Everything()
	_, _, err := w.Join(w.T.Context(), in, nil)
	if err == nil {
		w.T.Error("join is not refused")
		return
	}
	x := app.Explain(err)
	if x.Code != code {
		w.T.Errorf("exit code %d, want %d: %s", x.Code, code, x)
	}
	if len(x.Fix) == 0 && !strings.Contains(x.String(), "fix ") {
		w.T.Errorf("no way out: %s", x)
	}
	for _, word := range words {
		if !strings.Contains(x.String(), word) {
			w.T.Errorf("the refusal does not say %q:\n%s", word, x)
		}
	}
	if diff := cmp.Diff(before, w.Everything()); diff != "" {
		w.T.Errorf("refused, and something is changed: -before +after\n%s", diff)
	}
}

// otherCA is the certificate of another cluster's authority.
func otherCA(w *apptest.JoinWorld) []byte {
	key, err := certs.NewKey(certs.ECDSAP256)
	if err != nil {
		w.T.Fatal(err)
	}
	a, err := certs.NewAuthority(certs.AuthoritySpec{CommonName: "kubernetes"}, key, w.Now())
	if err != nil {
		w.T.Fatal(err)
	}
	return certs.EncodeCert(a.Cert)
}

// foreign puts a kubeconfig of another cluster there.
func foreign(w *apptest.JoinWorld, file string) {
	c := apptest.KubeconfigOf("https://other:6443", otherCA(w), &api.AuthInfo{Token: "other"})
	w.File(file, apptest.KubeconfigText(w.T, c), 0o600)
}

// node puts a node of that name and address into the cluster.
func node(w *apptest.JoinWorld, name, address string) {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
	n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	if address != "" {
		n.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: address}}
	}
	if err := w.API.Set(n); err != nil {
		w.T.Fatal(err)
	}
}

// edit changes the ClusterConfiguration in the cluster.
func edit(w *apptest.JoinWorld, old, with string) {
	w.T.Helper()
	m := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "kubeadm-config"}}
	if err := w.First.API.Get(w.T.Context(), m); err != nil {
		w.T.Fatal(err)
	}
	text := m.Data["ClusterConfiguration"]
	if !strings.Contains(text, old) {
		w.T.Fatalf("no %q in\n%s", old, text)
	}
	m.Data["ClusterConfiguration"] = strings.Replace(text, old, with, 1)
	if err := w.API.Set(m); err != nil {
		w.T.Fatal(err)
	}
}

// mounts gives kube-apiserver two files of the machine and a directory that
// is made where it is not.
func mounts() bootstrap.InitInput {
	in := apptest.Input()
	in.Config.Cluster.APIServer.ExtraVolumes = []config.HostPathMount{
		{Name: "audit", HostPath: "/etc/audit/policy.yaml", MountPath: "/etc/audit/policy.yaml", PathType: corev1.HostPathFile},
		{Name: "oidc", HostPath: "/etc/oidc", MountPath: "/etc/oidc"},
		{Name: "logs", HostPath: "/var/log/audit", MountPath: "/var/log/audit", PathType: corev1.HostPathDirectoryOrCreate},
	}
	in.Config.Cluster.APIServer.ExtraArgs = []config.Arg{
		{Name: "oidc-ca-file", Value: "/etc/oidc/ca.crt"},
		{Name: "audit-log-path", Value: "/var/log/audit/audit.log"},
	}
	return in
}

// refusal is a join that is refused.
type refusal struct {
	reason string
	before func(*apptest.JoinWorld)
	in     bootstrap.JoinInput
	code   faults.Code
	words  []string
}

// with changes the configuration of an input.
func with(in bootstrap.JoinInput, change func(*config.JoinNode)) bootstrap.JoinInput {
	change(in.Config)
	return in
}

// alonePhase runs one phase of an input only, and without leaves one out.
func alonePhase(in bootstrap.JoinInput, path string) bootstrap.JoinInput {
	in.Only = []string{path}
	return in
}

func without(in bootstrap.JoinInput, path string) bootstrap.JoinInput {
	in.Skip = []string{path}
	return in
}

// takenMachines are machines, or names, that belong to others.
func takenMachines() map[string]refusal {
	return map[string]refusal{
		"ForeignKubelet": {"the kubelet is in another cluster", func(w *apptest.JoinWorld) { foreign(w, apptest.KubeletConf) }, apptest.Worker(),
			faults.CodeUnsafe, []string{"node of another cluster", "hactl reset"}},
		"ForeignKubeletPlane": {"and so for a control plane", func(w *apptest.JoinWorld) { foreign(w, apptest.KubeletConf) }, apptest.Plane(),
			faults.CodeUnsafe, []string{"node of another cluster", "hactl reset"}},
		"ForeignUnchecked": {"nobody looks in preflight", func(w *apptest.JoinWorld) { foreign(w, apptest.KubeletConf) }, without(apptest.Plane(), "preflight"),
			faults.CodeUnsafe, []string{"node of another cluster", "hactl reset"}},
		"ForeignAlone": {"nor for a phase alone", func(w *apptest.JoinWorld) { foreign(w, apptest.KubeletConf) }, alonePhase(apptest.Plane(), "control-plane-prepare"),
			faults.CodeUnsafe, []string{"node of another cluster", "hactl reset"}},
		"ForeignBootstrap": {"a join of another cluster was begun", func(w *apptest.JoinWorld) { foreign(w, apptest.BootstrapConf) }, apptest.Worker(),
			faults.CodeUnsafe, []string{"node of another cluster", "hactl reset"}},
		"ForeignAdmin": {"an administrator's file of another cluster", func(w *apptest.JoinWorld) { foreign(w, "/etc/kubernetes/admin.conf") }, apptest.Plane(),
			faults.CodeUnsafe, []string{"node of another cluster", "hactl reset"}},
		"ForeignCAWorker": {"another cluster's CA", func(w *apptest.JoinWorld) { w.File("/etc/kubernetes/pki/ca.crt", string(otherCA(w)), 0o644) }, apptest.Worker(),
			faults.CodePreflight, []string{"/etc/kubernetes/pki/ca.crt", "hactl reset"}},
		"ForeignCAPlane": {"the same where certificates are downloaded", func(w *apptest.JoinWorld) { w.File("/etc/kubernetes/pki/ca.crt", string(otherCA(w)), 0o644) }, apptest.Plane(),
			faults.CodePreflight, []string{"/etc/kubernetes/pki/ca.crt", "hactl reset"}},
		"OtherFound": {"the node is in, and discovery finds another cluster", func(w *apptest.JoinWorld) {
			w.MustJoin(apptest.Worker())
			w.Found = func(f *discovery.Found) { f.CA = otherCA(w) }
		}, apptest.Worker(), faults.CodeUnsafe, []string{"node of another cluster", "hactl reset"}},
		"Damaged": {"a file was cut short", func(w *apptest.JoinWorld) { w.File(apptest.KubeletConf, "apiVersion: v1\n", 0o600) }, apptest.Worker(),
			faults.CodeFailed, []string{apptest.KubeletConf, "move it away"}},
		"NameTaken": {"another machine has the name", func(w *apptest.JoinWorld) { node(w, "cp-2", "10.0.0.99") }, apptest.Worker(),
			faults.CodePreflight, []string{"cp-2", "10.0.0.99", "--node-name", "hactl node remove cp-2"}},
		"NameTakenPlane": {"and so for a control plane", func(w *apptest.JoinWorld) { node(w, "cp-2", "10.0.0.99") }, apptest.Plane(),
			faults.CodePreflight, []string{"cp-2", "10.0.0.99"}},
		"NameTakenNowhere": {"that tells no address", func(w *apptest.JoinWorld) { node(w, "cp-2", "") }, apptest.Worker(),
			faults.CodePreflight, []string{"cp-2", "an unknown address"}},
		"NameTakenByName": {"whose kubelet reports a host name as its address", func(w *apptest.JoinWorld) { node(w, "cp-2", "other.example.com") }, apptest.Worker(),
			faults.CodePreflight, []string{"cp-2", "other.example.com", "--node-name"}},
	}
}

// badClusters have, or lack, what a control plane cannot do with.
func badClusters() map[string]refusal {
	wrongKey := with(apptest.Plane(), func(c *config.JoinNode) { c.ControlPlane.CertificateKey = config.Secret(strings.Repeat("ab", 32)) })
	return map[string]refusal{
		"Peers": {"etcd on the other control plane cannot be reached", func(w *apptest.JoinWorld) { w.Unreachable = ":2380" }, apptest.Plane(),
			faults.CodePreflight, []string{"cp-1 (10.0.0.11)", "2380"}},
		"Key": {"a key that opens nothing", func(*apptest.JoinWorld) {}, wrongKey, faults.CodePreflight, []string{"key"}},
		"NoKey": {"neither key nor certificates", func(*apptest.JoinWorld) {}, apptest.OnDisk(),
			faults.CodePreflight, []string{"/etc/kubernetes/pki/ca.crt", "--certificate-key"}},
		"NotMounted": {"files that the components are given", func(*apptest.JoinWorld) {}, apptest.Plane(),
			faults.CodePreflight, []string{"/etc/audit/policy.yaml, /etc/oidc/ca.crt", "extraVolumes"}},
		"NotInMount": {"files that an argument names in a directory", func(w *apptest.JoinWorld) {
			w.File("/etc/audit/policy.yaml", "content", 0o600)
			w.File("/etc/oidc/other.crt", "content", 0o600)
		}, apptest.Plane(), faults.CodePreflight, []string{"missing on this machine: /etc/oidc/ca.crt: ", "field files"}},
		"Moving": {"a migration to etcd was killed, and the configuration names the old datastore", func(w *apptest.JoinWorld) {
			own := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "hactl-config"}, Data: map[string]string{
				"HighAvailability": "apiVersion: hactl.io/v1alpha1\nkind: HighAvailability\ndatastore: {type: postgres, endpoint: db.example.com, user: hactl}\n",
			}}
			if err := errors.Join(w.API.Set(own), publish.SetMoving(w.T.Context(), w.API, 0, true)); err != nil {
				w.T.Fatal(err)
			}
		}, apptest.Plane(), faults.CodePreflight, []string{"migration of the cluster to etcd is not finished", "hactl datastore migrate --to etcd"}},
		"NoEndpoint": {"a cluster of one address", func(w *apptest.JoinWorld) { edit(w, "controlPlaneEndpoint: lb.example.com:6443\n", "") }, apptest.Plane(),
			faults.CodePreflight, []string{"no control-plane endpoint", "controlPlaneEndpoint"}},
	}
}

// badInputs are mistakes of the user.
func badInputs() map[string]refusal {
	nowhere := with(apptest.Worker(), func(c *config.JoinNode) { c.Discovery = config.Discovery{} })
	return map[string]refusal{
		"Setting": {"a setting is not valid", func(*apptest.JoinWorld) {}, with(apptest.Worker(), func(c *config.JoinNode) { c.Node.Name = "-x-" }),
			faults.CodeUsage, []string{"nodeRegistration.name"}},
		"NoDiscovery": {"nothing says where the cluster is", func(*apptest.JoinWorld) {}, nowhere, faults.CodeUsage, []string{"discovery"}},
		"NoDiscoveryAlone": {"nor does what is there, for a phase alone", func(*apptest.JoinWorld) {}, alonePhase(nowhere, "kubelet-start"),
			faults.CodeUsage, []string{"how to find the cluster", "hactl token create"}},
		"WorkerPhase": {"a worker has no etcd", func(*apptest.JoinWorld) {}, alonePhase(apptest.Worker(), "etcd-join"), faults.CodeUsage, []string{"etcd-join", "--control-plane"}},
		"Phase":       {"there is no such phase", func(*apptest.JoinWorld) {}, without(apptest.Worker(), "etcd"), faults.CodeUsage, []string{"etcd-join"}},
	}
}

func TestJoinRefused(t *testing.T) {
	cases := takenMachines()
	maps.Copy(cases, badClusters())
	maps.Copy(cases, badInputs())
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				made := apptest.Input()
				if strings.Contains(name, "Mount") {
					made = mounts()
				}
				w := apptest.NewJoinWorldOf(t, made)
				c.before(w)
				refusedJoin(w, c.in, c.code, c.words...)
				c.in.Config.DryRun = true
				refusedJoin(w, c.in, c.code, c.words...)
			})
		})
	}
}

// What looks like trouble and is none.
func TestJoinNotRefused(t *testing.T) {
	cases := map[string]struct {
		reason string
		before func(*apptest.JoinWorld)
		in     bootstrap.JoinInput
	}{
		"OwnNode":     {"the machine was wiped and comes back", func(w *apptest.JoinWorld) { node(w, "cp-2", "10.0.0.12") }, apptest.Plane()},
		"NewMember":   {"a worker's cluster may have one address", func(w *apptest.JoinWorld) { edit(w, "controlPlaneEndpoint: lb.example.com:6443\n", "") }, apptest.Worker()},
		"WorkerPeers": {"a worker speaks with no etcd", func(w *apptest.JoinWorld) { w.Unreachable = ":2380" }, apptest.Worker()},
		"Mounted": {"the files are there", func(w *apptest.JoinWorld) {
			for _, file := range []string{"/etc/audit/policy.yaml", "/etc/oidc/ca.crt"} {
				w.File(file, "content", 0o600)
			}
		}, apptest.Plane()},
		"WorkerMounts": {"a worker mounts nothing", func(*apptest.JoinWorld) {}, apptest.Worker()},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				made := apptest.Input()
				if strings.Contains(name, "Mount") {
					made = mounts()
				}
				w := apptest.NewJoinWorldOf(t, made)
				c.before(w)
				if _, _, err := w.Join(t.Context(), c.in, nil); err != nil {
					t.Errorf("%s: %v", c.reason, app.Explain(err))
				}
			})
		})
	}
}

// A ClusterConfiguration beside the JoinConfiguration must say what the
// cluster says, as far as it says anything.
func TestJoinMustMatch(t *testing.T) {
	cases := map[string]struct {
		reason string
		change func(*config.Cluster)
		words  []string // of the refusal; none if it must not be refused
	}{
		"Nothing": {"what is at its default asks for nothing", func(c *config.Cluster) { *c = config.Cluster{} }, nil},
		"Same":    {"all as it was for init", func(*config.Cluster) {}, nil},
		"Label":   {"a label names no version", func(c *config.Cluster) { c.Version = "stable-1" }, nil},
		"Version": {"another version", func(c *config.Cluster) { c.Version = "v1.36.2" },
			[]string{"kubernetesVersion: the file says v1.36.2, the cluster has v1.37.1"}},
		"Two": {"each difference is told", func(c *config.Cluster) {
			c.Networking.DNSDomain = "corp.example"
			c.APIServer.ExtraArgs = []config.Arg{{Name: "v", Value: "4"}}
		}, []string{"networking.dnsDomain: the file says corp.example, the cluster has cluster.local",
			"apiServer.extraArgs[v].value: the file says 4, the cluster does not set it"}},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewJoinWorld(t)
				in := apptest.Plane()
				given := apptest.Input().Config.Cluster
				c.change(&given)
				in.Given = &given
				if c.words != nil {
					refusedJoin(w, in, faults.CodePreflight, c.words...)
					return
				}
				if _, _, err := w.Join(t.Context(), in, nil); err != nil {
					t.Errorf("%s: %v", c.reason, app.Explain(err))
				}
			})
		})
	}
}

// The API servers may run with settings that the cluster's configuration does not have.
func TestJoinMatchesRunning(t *testing.T) {
	cases := map[string]struct {
		reason, flag string
		words        []string // of the refusal; none if it must not be refused
	}{
		"Ports":      {"it was changed by hand", "--service-node-port-range=20000-22767", []string{"--service-node-port-range: 30000-32767 here, 20000-22767 on cp-1"}},
		"Encryption": {"this node would write Secrets in the clear", "--encryption-provider-config=/etc/e.yaml", []string{"--encryption-provider-config: not set here, set on cp-1"}},
		"Default":    {"it says what is so anyway", "--etcd-prefix=/registry", nil},
		"Log":        {"it may be different", "--v=4", nil},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewJoinWorld(t)
				pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "kube-apiserver-cp-1"}}
				if err := w.API.Get(t.Context(), pod); err != nil {
					t.Fatal(err)
				}
				pod.Spec.Containers[0].Command = append(pod.Spec.Containers[0].Command, c.flag)
				if err := w.API.Set(pod); err != nil {
					t.Fatal(err)
				}
				if c.words != nil {
					refusedJoin(w, apptest.Plane(), faults.CodePreflight, c.words...)
					return
				}
				if _, _, err := w.Join(t.Context(), apptest.Plane(), nil); err != nil {
					t.Errorf("%s: %v", c.reason, app.Explain(err))
				}
			})
		})
	}
}

// A node that init made joins nothing.
func TestJoinOfInitNode(t *testing.T) {
	cases := map[string]struct {
		reason string
		before func(*apptest.World) // the machine that joins
		code   faults.Code
		words  []string
	}{
		"Other": {"it is a cluster of its own", func(w *apptest.World) { w.Must(apptest.Input()) }, faults.CodeUnsafe, []string{"hactl init made", "hactl reset"}},
		"Begun": {"its init was interrupted", func(w *apptest.World) { stopAfter(w, apptest.Input(), "certs/ca") }, faults.CodeUnsafe, []string{"hactl init made", "hactl reset"}},
		"Nothing": {"its init made nothing", func(w *apptest.World) {
			w.Fuse.Store(2)
			if _, _, err := w.Init(w.T.Context(), apptest.Input(), nil); err == nil {
				w.T.Fatal("the fuse is not blown")
			}
			w.Fuse.Store(0)
		}, 0, nil},
	}
	for name, c := range cases {
		for role, in := range map[string]func() bootstrap.JoinInput{"Worker": apptest.Worker, "Plane": apptest.Plane} {
			t.Run(name+role, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := apptest.NewJoinWorld(t)
					alone := apptest.NewWorld(t)
					alone.Host, alone.Start = w.Host, w.Start
					alone.Host.HandleService(config.KubeletUnit, func(a host.ServiceAction) error {
						if a != host.RestartService {
							return nil
						}
						return alone.Boot()
					})
					c.before(alone)
					w.HandleKubelet()
					if c.words == nil {
						w.MustJoin(in())
						return
					}
					refusedJoin(w, in(), c.code, c.words...)
				})
			})
		}
	}
}

// The first control plane is a member already. A phase alone may mend it.
func TestJoinOfFirstNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewJoinWorld(t)
		own := apptest.NewMachineOf(w.First, "cp-1", "10.0.0.11")
		own.Host, own.Etcd = w.First.Host, w.Etcd
		own.Running.Store(true)
		own.Serving.Store(true)
		refusedJoin(own, apptest.Plane(), faults.CodeUnsafe, "a member of the cluster already", "hactl status")
		refusedJoin(own, apptest.Worker(), faults.CodeUnsafe, "a member of the cluster already", "hactl status")
		own.MustJoin(alonePhase(apptest.Plane(), "control-plane-join/mark-control-plane"))
	})
}
