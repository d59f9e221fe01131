package app_test

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/txtar"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/app/apptest"
	appcerts "github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/app/encryption"
	"github.com/hactl/hactl/app/upgrade"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
)

// recorder saves the states of a cluster.
type recorder struct {
	release
	t         *testing.T
	datastore string
	base      map[string]txtar.File
}

// recordChanges creates a cluster whose encryption key was rotated once, and saves it in the
// middle of each change that spans several commands.
func recordChanges(t *testing.T, r release, datastore string) {
	c := loadCluster(t, datastore, createCluster(t))
	c.finishEncryption(c.cp1.encrypt(encryption.Enable, false))
	c.finishEncryption(c.cp1.encrypt(encryption.Rotate, false))
	x := &recorder{release: r, t: t, datastore: datastore, base: c.dump()}
	r.writeState(t, clusterFile, nil, x.base)
	x.rotation()
	x.encryption()
	x.upgrade()
}

func createCluster(t *testing.T) map[string]txtar.File {
	setClock(0)
	cp1, in := apptest.NewWorld(t), apptest.Input()
	in.Config.Cluster.Version = firstVersion
	kubelet := func([]string) ([]byte, error) { return []byte("Kubernetes " + firstVersion), nil }
	cp1.Host.Handle("kubelet", kubelet)
	cp1.Must(in)
	time.Sleep(time.Minute) // the world's kubelet replaces the Node after its last restart
	cp1.File(kubeletClient, kubeletCredential(t, cp1), 0o600)
	registerNode(t, cp1, "10.0.0.11")
	cp2 := apptest.NewJoinWorldBeside(cp1)
	cp2.Host.Handle("kubelet", kubelet)
	cp2.MustJoin(apptest.Plane())
	worker := apptest.NewMachineOf(cp1, "worker-1", "10.0.0.21")
	worker.Host.Handle("kubelet", kubelet)
	worker.MustJoin(apptest.Worker())
	time.Sleep(time.Minute)
	registerNode(t, cp2.World, "10.0.0.12")
	registerNode(t, worker.World, "10.0.0.21")
	succeed(t, cp1.API.Set(
		&corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-public", Name: "default"}},
		&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "planted"}},
	))
	stored := map[string]string{}
	for title := range cp1.Objects() {
		if name, ok := strings.CutPrefix(title, "Secret "); ok {
			stored[name] = plain
		}
	}
	return dumpCluster(t, stored, cp1, cp2.World, worker.World)
}

func kubeletCredential(t *testing.T, w *apptest.World) string {
	ca, err := tls.X509KeyPair(w.Read(pki+"ca.crt"), w.Read(pki+"ca.key"))
	succeed(t, err)
	signer, err := certs.ParseKey(w.Read(pki + "ca.key"))
	succeed(t, err)
	key, err := certs.NewKey(certs.ECDSAP256)
	succeed(t, err)
	pair, err := (&certs.Authority{Cert: ca.Leaf, Key: signer}).Issue(certs.Leaf{
		CommonName: "system:node:" + w.NodeName, Organizations: []string{"system:nodes"}, Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, key, w.Now())
	succeed(t, err)
	private, err := certs.EncodeKey(key)
	succeed(t, err)
	return string(slices.Concat(certs.EncodeCert(pair.Cert), private))
}

// registerNode adds to a Node what a real kubelet reports.
func registerNode(t *testing.T, w *apptest.World, address string) {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: w.NodeName}}
	succeed(t, w.API.Get(t.Context(), n))
	if strings.HasPrefix(n.Name, "cp-") {
		metav1.SetMetaDataLabel(&n.ObjectMeta, config.ControlPlaneRole, "")
		metav1.SetMetaDataLabel(&n.ObjectMeta, corev1.LabelNodeExcludeBalancers, "")
	}
	n.UID, n.Status.NodeInfo.KubeletVersion = types.UID("uid-of-"+n.Name), firstVersion
	n.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: address}}
	n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	succeed(t, w.API.Set(n))
}

func (x *recorder) rotation() {
	c := loadCluster(x.t, x.datastore, x.base)
	c.cp1.rotate(appcerts.RotateInput{Keys: []string{"all"}})
	x.writeState(x.t, "ca-trust.txtar", x.base, c.dump())
	next := appcerts.RotateInput{Secret: c.rotationSecret()}
	for _, h := range []*releasedHost{c.cp2, c.worker, c.cp1} {
		h.rotate(next)
	}
	x.writeState(x.t, "ca-sign.txtar", x.base, c.dump())
	c.driveRotation(next)
	c.cp1.rotate(appcerts.RotateInput{Finish: true})
	x.writeState(x.t, "ca-finish.txtar", x.base, c.dump())
}

func (x *recorder) encryption() {
	c := loadCluster(x.t, x.datastore, x.base)
	c.cp1.encrypt(encryption.Rotate, false)
	x.writeState(x.t, "encryption-read.txtar", x.base, c.dump())
	c.cp2.encrypt(encryption.Rotate, true)
	x.writeState(x.t, "encryption-write.txtar", x.base, c.dump())
	c.cp1.encrypt(encryption.Rotate, true)
	x.writeState(x.t, "encryption-drop.txtar", x.base, c.dump())
}

func (x *recorder) upgrade() {
	c := loadCluster(x.t, x.datastore, x.base)
	_, err := upgrade.Upgrade(x.t.Context(), c.cp1.app, upgradeTo(nextVersion), noTitle, apptest.Silent)
	succeed(x.t, err)
	x.writeState(x.t, "upgrade.txtar", x.base, c.dump())
}
