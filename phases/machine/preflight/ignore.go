package preflight

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/config/ranges"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/requirements"
	"github.com/hactl/hactl/internal/workflow"
)

// allChecks means every check. It cannot be combined with other names.
const allChecks = "all"

// otherNames are names that no check of this run may have, most of them
// kubeadm's: a script that sets them for join or upgrade as well makes no
// mistake
// (kubeadm v1.37 cmd/kubeadm/app/preflight and phases/upgrade).
func otherNames() []string {
	return []string{
		"FileAvailable--etc-kubernetes-kubelet.conf",
		"FileAvailable--etc-kubernetes-bootstrap-kubelet.conf",
		"FileAvailable--etc-kubernetes-pki-ca.crt",
		"FileContent--proc-sys-net-ipv4-ip_forward",
		"FileContent--proc-sys-net-ipv6-conf-default-forwarding",
		"FileContent--proc-sys-net-bridge-bridge-nf-call-iptables",
		"FileExisting-conntrack", "FileExisting-crictl", "FileExisting-tc", "FileExisting-ethtool",
		"FileExisting-ip", "FileExisting-iptables", "FileExisting-socat", "FileExisting-touch",
		"DirAvailable--var-lib-etcd", "Port-2379", "Port-2380",
		"ExternalEtcdVersion", "ExternalEtcdClientCertificates", "DatastoreTLS", "MemoryRequests",
		"HTTPProxyCIDR", "CoreDNSUnsupportedPlugins", "CoreDNSMigration", "CreateJob",
		"ControlPlaneNodesReady", "StaticPodManifest", "ControlPlaneEndpoint", imagePull,
		"SystemVerification", "Swap", // of nodes, not of hosts that run etcd only
		requirements.DiskCheck, // of the preparation
		"KubernetesVersion",    // join checks it before preflight
		"LoadBalancer",         // hactl's own, of init only
		"PublicToken",          // of a new cluster
		ranges.CheckName,       // of init and join
		"Probes",               // of control planes
	}
}

// ChecksOfChanges returns the checks of a running node that a cluster's file may ignore. ControlPlaneEndpoint is not
// among them: what was accepted of the first endpoint says nothing about the next one.
func ChecksOfChanges() []string {
	return []string{
		"SystemVerification", "ContainerRuntimeVersion", imagePull, "MemoryRequests", "Components", "FilesOfComponents", "Probes",
		"ManualChanges", "BackupSpace", "KubeletSettings", "SettingsInEffect", "RemovedAPIs",
	}
}

// ignore holds names of checks in lower case.
type ignore []string

// newIgnore refuses "all" beside other names.
func newIgnore(names []string) (ignore, error) {
	var i ignore
	for _, n := range names {
		if n = strings.ToLower(strings.TrimSpace(n)); n != "" {
			i = append(i, n)
		}
	}
	if slices.Contains(i, allChecks) && len(i) > 1 {
		return nil, faults.CodeUsage.Fault(`"all" already includes every preflight check, so it cannot be combined with other names`, nil,
			"--ignore-preflight-errors=all, or only the names of checks")
	}
	return i, nil
}

func (i ignore) has(check string) bool {
	return slices.Contains(i, allChecks) || slices.Contains(i, strings.ToLower(check))
}

// warnUnknown warns of names that are not checks.
func (i ignore) warnUnknown(ctx context.Context, checks []faults.Check) {
	known := slices.Concat(otherNames(), ChecksOfChanges())
	for _, c := range checks {
		known = append(known, c.Name)
	}
	for _, typed := range i {
		if typed == allChecks || slices.ContainsFunc(known, func(k string) bool { return strings.EqualFold(k, typed) }) {
			continue
		}
		text := fmt.Sprintf("unknown preflight check %q in --ignore-preflight-errors", typed)
		if near := kubeadm.Nearest(typed, known); near != "" {
			text += fmt.Sprintf("; did you mean %s?", near)
		}
		workflow.Warn(ctx, text)
	}
}
