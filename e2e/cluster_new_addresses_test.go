//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/internal/laptop"
	"github.com/hactl/hactl/e2e/nodes"
)

// changeSubnet moves all hosts from 10.FROM.0.0/24 to 10.TO.0.0/24, whose router is the laptop, and corrects the file.
func (f *fleetLab) changeSubnet(t *testing.T, from, to int) {
	old, next := fmt.Sprintf("10.%d.0.", from), fmt.Sprintf("10.%d.0.", to)
	must(t, f.laptop, "ip", "address", "add", next+"1/24", "dev", "host0")
	renumber(t, f.allButLaptop(), "s/"+old+"/"+next+"/")
	f.file = strings.ReplaceAll(laptop.Localize(f.Lab, f.file), " "+old, " "+next)
	f.flags = "--accept-new-host-keys"
}

const keeperObjects = `---
{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {selector: {matchLabels: {app: db}},
  template: {metadata: {labels: {app: db}}, spec: {containers: [{name: db, image: "IMAGE", volumeMounts: [{name: data, mountPath: /data}]}]}},
  volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]}}`

// TestNewSubnet moves three control planes, a worker and the virtual address twice, and then loses the file.
func TestNewSubnet(t *testing.T) {
	t.Parallel()
	f := startFleet(t, nodes.Options{Name: "new-subnet", Bare: true, ControlPlanes: 3, Workers: 1}, "stacked")
	s, began := shopLab{f, f.Node("cp-1")}, time.Now()
	f.change(t, "apply")
	creation := time.Since(began)
	must(t, f.Node("worker-1"), "sh", "-c", "mkdir /srv/db-0; echo rows >/srv/db-0/table")
	s.objects(t, fmt.Sprintf(localVolume, "db-0", "worker-1")+keeperObjects)
	kubectl(t, s.cp, "rollout", "status", "statefulset/db", "--timeout=2m")
	const identities = "kubectl get nodes,pv,configmaps -o jsonpath={..metadata.uid}"
	for subnet := 78; subnet <= 79; subnet++ {
		kubectl(t, s.cp, "create", "configmap", fmt.Sprint("before-", subnet))
		before := s.sh(t, identities)
		f.changeSubnet(t, subnet-1, subnet)
		if subnet == 79 {
			f.killAt(t, "apply", "cp-2: node set-address.*: files started")
		}
		began = time.Now()
		f.change(t, "apply", "moved: worker-1 from", "check that pods work")
		t.Logf("the move took %.2f times as long as the creation", time.Since(began).Seconds()/creation.Seconds())
		prints(t, s.cp, identities, before)
		kubectl(t, s.cp, "rollout", "status", "statefulset/db", "--timeout=2m")
		prints(t, f.Node("worker-1"), "cat /proc/$(pgrep -nx echo)/root/data/table", "rows")
		onEach(t, f.allButLaptop(), "! iptables -t nat -S OUTPUT | grep 2380")
		f.cluster(t, "plan", 0, "Nothing to do.")
	}
	f.file = must(t, f.laptop, "hactl", "cluster", "import", "10.79.0.22") + "\n"
	f.cluster(t, "plan", 0, "Nothing to do.")
	f.cluster(t, "diff", 0)
}

// TestOtherRolesMove moves an etcd host, and the load balancer whose address is the endpoint.
func TestOtherRolesMove(t *testing.T) {
	t.Parallel()
	f := startFleet(t, nodes.Options{Name: "roles-move", Bare: true, ControlPlanes: 1, EtcdHosts: 3, LoadBalancers: 1}, "single")
	f.edit(t, "kubernetesVersion:", "controlPlaneEndpoint: 10.0.0.98:6443\nkubernetesVersion:")
	f.file += "- {name: lb-1, address: 10.0.0.98, role: load-balancer}\n"
	for i := 1; i <= 3; i++ {
		f.file += fmt.Sprintf("- {name: etcd-%d, address: 10.0.0.3%[1]d, role: etcd}\n", i)
	}
	f.file += "runPodsOnControlPlanes: true\n"
	f.change(t, "apply")
	f.flags = "--accept-new-host-keys --allow-outage"
	for _, m := range [][3]string{{"etcd-2", "10.0.0.32", "10.77.0.77"}, {"lb-1", "10.0.0.98", "10.77.0.78"}} {
		renumber(t, []*nodes.Node{f.Node(m[0])}, "s|ADDRESS=.*/|ADDRESS="+m[2]+"/|")
		f.file = strings.ReplaceAll(f.file, m[1], m[2])
		f.change(t, "apply", "moved: ")
		f.cluster(t, "plan", 0, "Nothing to do.")
	}
	f.flags = ""
	f.cluster(t, "status", 0)
}

// TestIPv6Alone leaves the machines their other addresses, for the lab's mirror.
func TestIPv6Alone(t *testing.T) {
	t.Parallel()
	f := startFleet(t, nodes.Options{Name: "ipv6-alone", Bare: true, ControlPlanes: 1, Workers: 1}, "ipv6")
	for _, n := range f.Nodes() {
		must(t, n, "sh", "-ec", "ip address replace $0/64 dev host0 nodad; ip -6 route replace default via fd77::1", n.Address6().String())
	}
	f.flags = "--accept-new-host-keys"
	f.change(t, "apply", "pods reach pods on other nodes")
	f.cluster(t, "plan", 0, "Nothing to do.")
	prints(t, f.Node("cp-1"), "kubectl get pods -A -o jsonpath={..podIPs} | grep -cF .; true", "0")
}
