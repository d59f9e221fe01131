package lifetest

import (
	"fmt"
	"net/netip"
	"strings"
)

// The settings that no operation changes.
const (
	Quota      = "8589934592"
	MetricsDir = "/var/lib/metrics"
)

// Site has what differs between the lab and the simulated hosts. The archive demo-1.0.0.tgz must be
// beside the file.
type Site struct {
	Address   func(host string) string
	VirtualIP string
	Recipient string
	// Kubernetes has the version of a new cluster, and that of its upgrade.
	Kubernetes [2]string
	// Containerd has the version of a new host, and the other one that a life may choose.
	Containerd [2]string
	// Mirrors are fields of software, each as "KEY: VALUE".
	Mirrors []string
	// Network is the chart of the pod network, or "" for flannel.
	Network string
}

// AddressOf returns the address that the file gives a host.
func (s Site) AddressOf(h Host) string {
	address := netip.MustParseAddr(s.Address(h.Name)).As4()
	if h.Moved {
		address[3] ^= 128
	}
	return netip.AddrFrom4(address).String()
}

// EndpointName is the DNS name that an endpoint has after some moves. It must lead to the virtual address.
func EndpointName(moves int) string { return fmt.Sprintf("api-%d.lab", moves) }

// Port is that of the endpoint.
func (c Cluster) Port() string {
	if len(c.Named(LoadBalancer)) > 0 {
		return "6443"
	}
	return "8443"
}

// Backlog is the value of net.core.somaxconn.
func (c Cluster) Backlog() string { return fmt.Sprint(5000 + c.Sysctl) }

// Password is a value of the chart demo.
func (c Cluster) Password() string { return fmt.Sprint("passw0rd-", c.Chart) }

// EventTTL is the value of the API servers' flag event-ttl.
func (c Cluster) EventTTL() string { return fmt.Sprint(2+c.Flag, "h") }

// Endpoint returns the host and port of a cluster's endpoint.
func (s Site) Endpoint(c Cluster) string {
	if c.Endpoint > 0 {
		return EndpointName(c.Endpoint) + ":" + c.Port()
	}
	return s.VirtualIP + ":" + c.Port()
}

// File returns the file for hactl cluster.
func (s Site) File(c Cluster) string {
	documents := []string{s.configuration(c), s.availability(c), s.hosts(c)}
	return strings.Join(documents, "---\n")
}

func (s Site) configuration(c Cluster) string {
	text := fmt.Sprintf(`apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: %s
controlPlaneEndpoint: %s
networking: {podSubnet: 10.244.0.0/%d}
apiServer: {extraArgs: [{name: event-ttl, value: %s}]}
scheduler: {extraArgs: [{name: kube-api-burst, value: "123"}]}
`, s.Kubernetes[c.Upgrades], s.Endpoint(c), 16-c.PodRange, c.EventTTL())
	if c.Stacked() {
		text += `etcd: {local: {extraArgs: [{name: quota-backend-bytes, value: "` + Quota + `"}]}}` + "\n"
	}
	return text
}

func (s Site) availability(c Cluster) string {
	profile := "default"
	if c.Hardened {
		profile = "hardened"
	}
	text := fmt.Sprintf(`apiVersion: hactl.io/v1alpha1
kind: HighAvailability
renewCertificates: true
secretsEncryption: %t
profile: %s
`, c.Encrypted, profile)
	if len(c.Named(LoadBalancer)) == 0 {
		text += "loadBalancer: {virtualIP: " + s.VirtualIP + "/24}\n"
	}
	return text
}

func (s Site) hosts(c Cluster) string {
	var text strings.Builder
	line := func(format string, values ...any) { fmt.Fprintf(&text, format+"\n", values...) }
	line("apiVersion: hactl.io/v1alpha1\nkind: Hosts")
	software := append([]string{"containerd: " + s.Containerd[c.Software%2]}, s.Mirrors...)
	line("software:\n  %s", strings.Join(software, "\n  "))
	line("metricsDir: %s", MetricsDir)
	line("sysctls: {net.core.somaxconn: %s}", c.Backlog())
	if c.Snapshots {
		line("snapshots: {recipients: [%q]}", s.Recipient)
	}
	if len(c.Named(LoadBalancer)) > 0 {
		line("keepalived: {virtualIP: %s/24}", s.VirtualIP)
	}
	if s.Network == "" {
		line("podNetwork: flannel\ncharts:")
	} else {
		line("podNetwork: network\ncharts:\n- {name: network, namespace: lab-network, chart: %s}", s.Network)
	}
	line("- {name: demo, namespace: demo, chart: demo-1.0.0.tgz, values: {password: %s}}", c.Password())
	line("hosts:")
	for _, h := range c.Hosts {
		line("- {name: %s, address: %s, role: %s, absent: %t}", h.Name, s.AddressOf(h), h.Role, h.Absent)
	}
	return text.String()
}
