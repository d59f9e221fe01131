package prepare

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/proxyenv"
	"github.com/hactl/hactl/internal/machine/resolver"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/requirements"
)

// checkEnvironment refuses settings of a new node that only their owner can correct. A node that
// runs has shown that it works with them.
func (t *Task) checkEnvironment(ctx context.Context) error {
	if !t.isNode() || t.exists(ctx, nodefiles.Conf("kubelet.conf")) {
		return nil
	}
	if t.BeforePreflight {
		node := requirements.Node{Cluster: t.Cluster, ControlPlane: t.Role == ControlPlane, Ignore: t.Ignore}
		node.Kubelet, _ = kubeletunit.Version(ctx, t.Host) // there may be none yet
		err := requirements.Judge(requirements.Measure(ctx, t.Host), node)
		if err != nil {
			return err
		}
	}
	if !t.ignores("SystemVerification") {
		if err := cmp.Or(t.checkUserland(ctx), t.checkModules(ctx)); err != nil {
			return err
		}
	}
	if fault := resolver.Loop(ctx, t.Host, t.Cluster.Kubelet.ResolverConfig); fault != nil && !t.Cluster.DNS.Disabled && !t.ignores(resolver.CheckName) {
		fault.Fixes = fault.Fixes.And(
			"or, if the Corefile forwards elsewhere, add " + resolver.CheckName +
				" to --ignore-preflight-errors or nodeRegistration.ignorePreflightErrors")
		return fault
	}
	if t.ignores(proxyenv.CheckName) {
		return nil
	}
	own := []string{strings.Trim(t.Cluster.ControlPlaneEndpoint.Host, "[]")}
	if t.Address.IsValid() {
		own = append(own, t.Address.String())
	}
	for _, subnet := range slices.Concat(t.Cluster.Networking.PodSubnets, t.Cluster.Networking.ServiceSubnets) {
		own = append(own, subnet.String())
	}
	return proxyenv.Exempt(t.Environ, own...)
}

// checkUserland refuses a 32-bit system on a 64-bit kernel, as Raspberry Pi OS can be. hactl runs there,
// but the kubelet needs the loader of a 64-bit C library.
func (t *Task) checkUserland(ctx context.Context) error {
	const elf32 = "\x7fELF\x01" // see elf(5)
	shell, _ := t.Host.ReadHead(ctx, "/bin/sh", len(elf32))
	if string(shell) != elf32 || t.exists(ctx, "/lib/ld-linux-aarch64.so.1", "/lib64/ld-linux-x86-64.so.2") {
		return nil
	}
	return faults.CodePreflight.Fault("this machine has a 32-bit system", errors.New("only its kernel has 64 bits, and the kubelet needs a 64-bit C library"),
		"install the 64-bit edition of the operating system")
}

func (t *Task) ignores(check string) bool {
	return slices.ContainsFunc(t.Ignore, func(name string) bool { return strings.EqualFold(name, check) || strings.EqualFold(name, "all") })
}
