//go:build linux && e2e && soak

package e2e

import (
	"testing"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// damageTools are shell functions for the scripts.
const damageTools = `export KUBECONFIG=/etc/kubernetes/admin.conf; cd /root
pki=/etc/kubernetes/pki
# A program that runs cannot be written to, so each damaged file is a new one.
shorten() { head -c "$2" "$1" >"$1.new"; chmod --reference "$1" "$1.new"; mv "$1.new" "$1"; }
stop_pod() { crictl ps -q --name "^$1\$" | xargs -r crictl stop --timeout 0; }
stop_etcd() { systemctl stop kubelet; stop_pod etcd; }
stop_plane() { stop_etcd; stop_pod kube-apiserver; }
# expired CA SUBJECT KEY prints a certificate that has expired 20 days ago.
expired() {
	dir=$(mktemp -d); touch $dir/index
	printf '%s\n' '[ca]' default_ca=c '[c]' database=$dir/index new_certs_dir=$dir rand_serial=yes default_md=sha256 policy=p \
		'[p]' organizationName=optional commonName=supplied >$dir/cnf
	openssl req -new -key "$3" -subj "$2" -out $dir/csr
	openssl ca -batch -notext -config $dir/cnf -cert $1.crt -keyfile $1.key -in $dir/csr \
		-startdate "$(date -u -d '-385 days' +%y%m%d%H%M%SZ)" -enddate "$(date -u -d '-20 days' +%y%m%d%H%M%SZ)"
}
`

// repairLab is a cluster with an application, and a record of the writes that its API has acknowledged.
type repairLab struct {
	*fleetLab
	acknowledged []string
	writes       int
}

// startRepairLab creates the cluster of a file, with the Deployment shop/web and its Secret.
func startRepairLab(t *testing.T, f *fleetLab) *repairLab {
	f.change(t, "apply")
	cp := f.Node("cp-1")
	must(t, cp, "sh", "-ec", damageTools+`kubectl create namespace shop
		kubectl -n shop create secret generic database --from-literal password=`+shopPassword+`
		kubectl -n shop create deployment web --replicas 2 --image `+build.EchoImage+`
		kubectl -n shop expose deployment web --port 8080`)
	for _, n := range f.Nodes() {
		if n.Role() != nodes.Worker || n == f.laptop {
			continue
		}
		pem := must(t, cp, "sh", "-ec", damageTools+`openssl ecparam -name prime256v1 -genkey -noout -out key
			expired $pki/ca /O=system:nodes/CN=system:node:`+n.Name()+` key; cat key`)
		if err := n.WriteFile(t.Context(), "/root/expired.pem", []byte(pem+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	l := &repairLab{fleetLab: f}
	l.serves(t)
	return l
}

// try runs hactl cluster, and returns all of its output as stdout.
func (l *repairLab) try(t *testing.T, args string) outcome {
	t.Helper()
	return run(t, l.laptop, "sh", "-c", l.commandLine(t, args)+" 2>&1")
}
