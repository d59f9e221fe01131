//go:build linux && e2e

package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/internal/laptop"
	"github.com/hactl/hactl/e2e/internal/released"
	"github.com/hactl/hactl/e2e/nodes"
	"github.com/hactl/hactl/internal/testing/lifetest"
)

const (
	lifeLabName = "life"
	lifeNetwork = "lab-network-1.0.0.tgz"
	webPort     = "30080"
	volumeFile  = "/srv/db/data"
)

// lifeObjects are the application. Its pods serve for a moment after their eviction, until kube-proxy has noticed it.
const lifeObjects = `
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {replicas: 2, selector: {matchLabels: {app: web}},
  template: {metadata: {labels: {app: web}}, spec: {automountServiceAccountToken: false, containers: [{name: web, image: "` + build.EchoImage + `",
    readinessProbe: {httpGet: {port: 8080}, periodSeconds: 2, timeoutSeconds: 10}, lifecycle: {preStop: {sleep: {seconds: 4}}}}]}}}}
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: NodePort, selector: {app: web}, ports: [{port: 8080, nodePort: ` + webPort + `}]}}
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: db-disk}, spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce],
  local: {path: /srv/db}, claimRef: {namespace: default, name: data-db-0},
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [` + lifetest.VolumeHost + `]}]}]}}}}
---
{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {selector: {matchLabels: {app: db}},
  template: {metadata: {labels: {app: db}}, spec: {automountServiceAccountToken: false,
    containers: [{name: db, image: "` + build.EchoImage + `", volumeMounts: [{name: data, mountPath: /data}]}]}},
  volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]}}
`

// options describes a bare lab with every machine that the life needs.
func (l *lifeLab) options() nodes.Options {
	counts := map[lifetest.Role]int{}
	for _, step := range append([]lifetest.Step{{Cluster: l.life.Start}}, l.life.Steps...) {
		for _, h := range step.Cluster.Hosts {
			number, _ := strconv.Atoi(h.Name[strings.Index(h.Name, "-")+1:])
			counts[h.Role] = max(counts[h.Role], number)
		}
	}
	return nodes.Options{
		Name: lifeLabName, Bare: true, From: build.PatchBefore, Keep: os.Getenv("HACTL_KEEP") == "1",
		MoreSoftware:  slices.Contains(l.life.Operations(), lifetest.ChangeSoftware),
		ControlPlanes: counts[lifetest.ControlPlane], Workers: counts[lifetest.Worker],
		EtcdHosts: counts[lifetest.Etcd], LoadBalancers: counts[lifetest.LoadBalancer],
	}
}

func (l *lifeLab) boot(t *testing.T) {
	l.fleetLab = startFleet(t, l.options(), "stacked")
	l.describeSite(t)
	// A life logs in hundreds of times, and the default key exchange costs the laptop nine times as much.
	const keyExchange = "KexAlgorithms curve25519-sha256\n"
	fatalIf(t, l.laptop.WriteFile(t.Context(), "/etc/ssh/ssh_config.d/life.conf", []byte(keyExchange), 0o644))
	for _, archive := range []string{lifeNetwork, "demo-1.0.0.tgz"} {
		fatalIf(t, l.laptop.CopyTo(t.Context(), filepath.Join(l.charts, archive), "/root/"+archive, 0o600))
	}
	for _, n := range l.Nodes() {
		l.provide(t, n)
	}
}

// reopen finds the lab that a failed run has kept, and gives its laptop the current hactl.
func (l *lifeLab) reopen(t *testing.T) {
	lab, err := nodes.Open(lifeLabName)
	fatalIf(t, err)
	cleanUp(t, lab, l.options().Keep)
	l.fleetLab = &fleetLab{Lab: lab, laptop: lab.Node(laptop.Name)}
	fatalIf(t, l.laptop.CopyTo(t.Context(), binary, "/usr/local/bin/hactl", 0o755))
	l.describeSite(t)
}

func (l *lifeLab) describeSite(t *testing.T) {
	if l.charts, l.helm = packCharts(t); l.options().MoreSoftware {
		l.helm = ""
	}
	l.site = lifetest.Site{
		Address:    func(host string) string { return l.Node(host).Address().String() },
		VirtualIP:  nodes.SpareAddress.String(),
		Recipient:  must(t, l.laptop, "cat", "/root/.ssh/id_ed25519.pub"),
		Kubernetes: [2]string{l.Versions().Kubernetes, l.Next().Kubernetes},
		Containerd: [2]string{"v2.3.9", build.OtherContainerd},
	}
	if !slices.Contains(l.life.Operations(), lifetest.WidenPods) { // only flannel's range can grow
		l.site.Network = lifeNetwork
	}
	fields := strings.NewReplacer("HACTL_MIRROR=", "mirror: ", "HACTL_REGISTRY_MIRROR=", "registryMirror: ")
	for _, variable := range l.MirrorEnv() {
		l.site.Mirrors = append(l.site.Mirrors, fields.Replace(variable))
	}
}

// provide gives a new machine what stands in for a site's DNS and the operator's image.
func (l *lifeLab) provide(t *testing.T, n *nodes.Node) {
	t.Helper()
	line := l.site.VirtualIP
	for moves := range len(l.life.Steps) {
		line += " " + lifetest.EndpointName(moves+1)
	}
	must(t, n, "sh", "-c", `echo "$0" >>/etc/hosts`, line)
	makeFrugal(t, n)
	fatalIf(t, n.CopyTo(t.Context(), filepath.Join(l.charts, "operator"), "/opt/lab-operator", 0o755))
	if l.helm != "" && n.Role() == nodes.ControlPlane {
		fatalIf(t, n.CopyTo(t.Context(), l.helm, helmOnNodes, 0o755))
	}
}

// create ends with a cluster that matches the first file, whichever tool has made it.
func (l *lifeLab) create(t *testing.T) {
	l.become(l.life.Start)
	switch l.life.Origin {
	case lifetest.Kubeadm:
		l.createWithKubeadm(t)
		l.change(t, "apply")
		l.deploy(t)
	case lifetest.Released:
		l.createWithRelease(t)
		l.deploy(t)
		l.become(l.life.Start)
		l.change(t, "apply")
	default:
		l.change(t, "apply")
		l.deploy(t)
	}
	isFrugal(t, l.plane())
}

func (l *lifeLab) createWithRelease(t *testing.T) {
	const onLaptop = "/usr/local/bin/hactl"
	fatalIf(t, l.laptop.CopyTo(t.Context(), buildReleased(t, released.Latest), onLaptop, 0o755))
	l.edit(t, "metricsDir: "+lifetest.MetricsDir+"\n", "") // which the release does not know
	l.change(t, "apply")
	fatalIf(t, l.laptop.CopyTo(t.Context(), binary, onLaptop, 0o755))
}

// createWithKubeadm makes a cluster whose endpoint is its first control plane, and which has no pod network yet.
func (l *lifeLab) createWithKubeadm(t *testing.T) {
	prepared, err := build.Ensure(t.Context(), build.Options{From: build.PatchBefore})
	fatalIf(t, err)
	const kubeadm = "/usr/bin/kubeadm"
	version := l.Versions().Kubernetes
	for _, role := range []lifetest.Role{lifetest.ControlPlane, lifetest.Worker} {
		each(t, l.hosts(role), func(n *nodes.Node) error {
			if err := n.CopyTo(t.Context(), binary, "/root/hactl", 0o755); err != nil {
				return err
			}
			if _, err := n.Run(t.Context(), "/root/hactl", "node", "prepare", "--role", string(role), "--kubernetes-version", version); err != nil {
				return err
			}
			return n.CopyTo(t.Context(), filepath.Join(prepared.NodeLayer, kubeadm), kubeadm, 0o755)
		})
	}
	first := l.Node("cp-1")
	key := must(t, first, "kubeadm", "certs", "certificate-key")
	runKubeadm(t, l.Lab, first, "init", "--control-plane-endpoint", first.Address().String()+":6443",
		"--token-ttl", "10m", "--upload-certs", "--certificate-key", key, "--pod-network-cidr", podCIDR, "--kubernetes-version", version)
	join := strings.Fields(must(t, first, "kubeadm", "token", "create", "--ttl", "10m", "--print-join-command"))[1:]
	for _, n := range l.hosts(lifetest.Worker) {
		runKubeadm(t, l.Lab, n, join...)
	}
	for _, n := range l.hosts(lifetest.ControlPlane)[1:] {
		runKubeadm(t, l.Lab, n, slices.Concat(join, []string{"--control-plane", "--certificate-key", key})...)
	}
}

func (l *lifeLab) deploy(t *testing.T) {
	fatalIf(t, l.Node(lifetest.VolumeHost).WriteFile(t.Context(), volumeFile, []byte("orders"), 0o644))
	fatalIf(t, l.plane().WriteFile(t.Context(), "/root/objects.yaml", []byte(lifeObjects), 0o600))
	kubectl(t, l.plane(), "apply", "--filename", "/root/objects.yaml")
	l.runsApplication(t)
}

// hosts returns the machines that the cluster has now in these roles.
func (l *lifeLab) hosts(roles ...lifetest.Role) (machines []*nodes.Node) {
	for _, name := range l.now.Named(roles...) {
		machines = append(machines, l.Node(name))
	}
	return machines
}
