//go:build linux && e2e && soak

package e2e

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestRescue takes clusters of older kubeadm releases, one of them older than hactl can install,
// through expired certificates, a lost quorum and the loss of all machines.
func TestRescue(t *testing.T) {
	for _, from := range []build.Release{"v1.29", "v1.30", "v1.33"} {
		t.Run(string(from), func(t *testing.T) {
			t.Parallel()
			lab := start(t, nodes.Options{Name: "rescue" + strings.TrimPrefix(string(from), "v1."), ControlPlanes: 2, From: from})
			r := &rescued{lab: lab, first: lab.Node("cp-1"), second: lab.Node("cp-2")}
			prerequisite(t, "Kubeadm", r.create)
			t.Run("Save", r.save)
			t.Run("Expired", r.renew)
			t.Run("Quorum", r.recover)
			prerequisite(t, "Restore", r.restore)
			t.Run("KubeadmJoins", r.join)
		})
	}
}

// labByFlags replaces the lab's --config-dir, which the kubelet v1.29 refuses.
const labByFlags = `echo KUBELET_EXTRA_ARGS=--cgroup-driver=cgroupfs --fail-swap-on=false \
	'--eviction-hard=memory.available<100Mi' --image-gc-high-threshold=100 >/etc/default/kubelet`

type rescued struct {
	lab           *nodes.Lab
	first, second *nodes.Node
	snapshot      []byte
	state         string // what rescueState printed before
}

// rescueEdits adds a static pod that mounts a directory, and edits the kubelet's files.
const rescueEdits = `
install -d -m 750 -g 1000 /etc/vip /etc/vip/bin
echo true >/etc/vip/bin/check; chmod 755 /etc/vip/bin/check
cat >/etc/kubernetes/manifests/vip.yaml <<END
apiVersion: v1
kind: Pod
metadata: {name: vip, namespace: kube-system}
spec:
  hostNetwork: true
  containers: [{name: vip, image: "hactl.lab/echo:1", volumeMounts: [{name: conf, mountPath: /vip}]}]
  volumes: [{name: conf, hostPath: {path: /etc/vip, type: Directory}}]
END
echo 'podPidsLimit: 4096' >>/var/lib/kubelet/config.yaml
sed -i 's/ARGS="/&--max-pods=77 /' /var/lib/kubelet/kubeadm-flags.env
mkdir -p /etc/systemd/system/kubelet.service.d
printf '[Service]\nNice=1\n' >/etc/systemd/system/kubelet.service.d/20-nice.conf
kubectl create configmap saved`

// rescueState prints what a restore must bring back.
const rescueState = `
grep -h -e image: -e '- --' /etc/kubernetes/manifests/* | sort
cat /etc/default/kubelet /var/lib/kubelet/config.yaml /var/lib/kubelet/kubeadm-flags.env
find /etc/vip /var/lib/kubelet/config.yaml -printf '%p %m %U %G\n'
kubectl -n kube-system get configmap kubelet-config -o 'jsonpath={.data}'
kubectl get configmap saved -o name`

func (r *rescued) sh(t *testing.T, script string) string {
	t.Helper()
	return must(t, r.first, "env", admin, "sh", "-exc", script)
}

func (r *rescued) hactl(t *testing.T, n *nodes.Node, args ...string) outcome {
	t.Helper()
	o := mustHactl(t, n, args...)
	t.Logf("%s: %s took %.1f s\n%s%s", n.Name(), args, o.took.Seconds(), o.stderr, o.stdout)
	return o
}

func (r *rescued) create(t *testing.T) {
	r.sh(t, labByFlags)
	runKubeadm(t, r.lab, r.first, "init", "--control-plane-endpoint", r.first.Address().String(),
		"--pod-network-cidr", podCIDR, "--kubernetes-version", r.lab.Versions().Kubernetes)
	r.join(t)
}

func (r *rescued) join(t *testing.T) {
	for _, name := range []string{"ca.crt", "ca.key", "sa.pub", "sa.key", "front-proxy-ca.crt", "front-proxy-ca.key", "etcd/ca.crt", "etcd/ca.key"} {
		copyFile(t, r.first, path.Join(pkiDir, name), r.second, path.Join(pkiDir, name))
	}
	must(t, r.second, "sh", "-c", labByFlags)
	command := strings.Fields(r.sh(t, "kubeadm token create --print-join-command"))
	runKubeadm(t, r.lab, r.second, append(command[1:], "--control-plane")...)
	healthyMembers(t, r.first, "cp-1", "cp-2")
}

func (r *rescued) save(t *testing.T) {
	r.sh(t, rescueEdits)
	r.state = r.sh(t, rescueState)
	r.hactl(t, r.first, "etcd", "snapshot", "save", "--plain", savedFile)
	var err error
	r.snapshot, err = r.first.ReadFile(t.Context(), savedFile)
	fatalIf(t, err)
	r.hactl(t, r.first, "etcd", "snapshot", "verify", savedFile)
	r.hactl(t, r.first, "certs", "check-expiration")
	// Without a pod network, the nodes need attention.
	o := hactl(t, r.first, "status")
	if t.Log(o.stdout, o.stderr); o.code > 1 || !strings.Contains(o.stdout, r.lab.Versions().Kubernetes) {
		t.Errorf("status: exit code %d", o.code)
	}
}

func (r *rescued) renew(t *testing.T) {
	both := r.lab.Nodes()
	for _, n := range both {
		backdateCertificates(t, n)
	}
	each(t, both, func(n *nodes.Node) error { return errors.Join(n.PowerOff(t.Context()), n.Boot(t.Context())) })
	if found, o := expirationOf(t, r.first, "--within", "0d", "--local"); o.code != 1 || len(found.Ending) < 11 {
		t.Errorf("exit code %d; expired: %q", o.code, found.Ending)
	}
	for _, n := range both {
		r.hactl(t, n, "certs", "renew", "all")
	}
	waitEndpoint(t, r.first)
	for _, n := range both {
		mustHactl(t, n, "certs", "check-expiration", "--within", "30d")
	}
}

func (r *rescued) recover(t *testing.T) {
	kubectl(t, r.first, "create", "configmap", "late")
	fatalIf(t, r.second.PowerOff(t.Context()))
	r.hactl(t, r.first, "recover", "--yes")
	kubectl(t, r.first, "delete", "configmap", "late")
	healthyMembers(t, r.first, "cp-1")
}

func (r *rescued) restore(t *testing.T) {
	each(t, r.lab.Nodes(), func(n *nodes.Node) error { return n.Wipe(t.Context()) })
	fatalIf(t, r.lab.InstallHactl(t.Context(), binary))
	fatalIf(t, r.first.WriteFile(t.Context(), savedFile, r.snapshot, 0o600))
	o := r.hactl(t, r.first, "recover", "--snapshot", savedFile, "--yes")
	if strings.Contains(o.stderr+o.stdout, "manual changes of") && !release.TooOld(r.lab.Versions().Kubernetes) {
		t.Errorf("kubeadm's manifests count as edited:\n%s", r.sh(t, "grep -A20 ^patches: /var/lib/kubelet/hactl.yaml"))
	}
	if diff := gocmp.Diff(r.state, r.sh(t, rescueState)); diff != "" {
		t.Errorf("-saved +restored\n%s", diff)
	}
	r.sh(t, `kubectl get --raw /api/v1/nodes/cp-1/proxy/configz | grep '"maxPods":77' | grep -q '"podPidsLimit":4096'
		systemctl show kubelet | grep -x Nice=1
		timeout 60 sh -c 'until curl -fs 127.0.0.1:8080; do sleep 1; done'`)
}

// backdateCertificates signs a control plane's certificates again, so that they expired yesterday.
func backdateCertificates(t *testing.T, n *nodes.Node) {
	read := func(file string) []byte { return []byte(must(t, n, "cat", file)) }
	var cas []tls.Certificate
	for _, name := range []string{"/ca", "/front-proxy-ca", "/etcd/ca"} {
		ca, err := tls.X509KeyPair(read(pkiDir+name+".crt"), read(pkiDir+name+".key"))
		fatalIf(t, err)
		cas = append(cas, ca)
	}
	backdate := func(data []byte) []byte {
		block, key := pem.Decode(data)
		cert, err := x509.ParseCertificate(block.Bytes)
		fatalIf(t, err)
		ca := cas[slices.IndexFunc(cas, func(ca tls.Certificate) bool { return cert.CheckSignatureFrom(ca.Leaf) == nil })]
		cert.NotBefore, cert.NotAfter = time.Now().AddDate(-1, 0, -1), time.Now().AddDate(0, 0, -1)
		block.Bytes, err = x509.CreateCertificate(rand.Reader, cert, ca.Leaf, cert.PublicKey, ca.PrivateKey)
		fatalIf(t, err)
		return append(pem.EncodeToMemory(block), key...)
	}
	const list = `find /etc/kubernetes -name '*.crt' ! -name '*ca.crt' -o -name '*.conf' ! -name '*kubelet.conf'
		readlink -f /var/lib/kubelet/pki/kubelet-client-current.pem`
	for file := range strings.FieldsSeq(must(t, n, "sh", "-c", list)) {
		data := read(file)
		if path.Ext(file) == ".conf" {
			conf, err := clientcmd.Load(data)
			fatalIf(t, err)
			for _, user := range conf.AuthInfos {
				user.ClientCertificateData = backdate(user.ClientCertificateData)
			}
			data, err = clientcmd.Write(*conf)
			fatalIf(t, err)
		} else {
			data = backdate(data)
		}
		fatalIf(t, n.WriteFile(t.Context(), file, data, 0o600))
	}
}
