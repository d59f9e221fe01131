package preflight

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
)

// ComponentFiles is a check of control planes. It returns a fault if a file of the
// machine is missing that a component needs and that hactl does not create.
func ComponentFiles(ctx context.Context, files host.Files, needed []string, joining bool) error {
	missing := slices.DeleteFunc(slices.Clone(needed), func(file string) bool { return nodefiles.Any(ctx, files, file) })
	if len(missing) == 0 {
		return nil
	}
	what := "missing on this machine: " + strings.Join(missing, ", ")
	listIt := "in a cluster's file, let the field files copy it: files: [{from: LOCAL-FILE, to: " + missing[0] + ", role: control-plane}]"
	if joining {
		return fault(what, errors.New("the cluster's configuration gives it to the components of every control plane (extraVolumes)"),
			listIt, "or copy it from another control-plane node, with the same mode and owner")
	}
	return fault(what, errors.New("a component reads it (extraArgs, extraVolumes or a patch) and does not start without it"),
		listIt, "or create it, on this machine and on every other control-plane node", "or correct the path")
}

// Name is the input of NodeName.
type Name struct {
	Node string
	// Strict says that the address of a machine does not prove that it is the same one.
	Strict bool
	// Addresses returns those of this machine.
	Addresses func() ([]netip.Prefix, error)
	// Owns reports whether a Node has the identity of this machine, with a fault if it has
	// that of another one.
	Owns func(*corev1.Node) (bool, error)
}

// NodeName is a check of joins. It returns a fault if another machine is a node of this name.
// A machine that was wiped and returns under its address is not another one, unless the Node
// has another identity and name is strict.
func NodeName(ctx context.Context, files host.Files, api kube.API, name Name) error {
	if nodefiles.Any(ctx, files, nodefiles.Conf("kubelet.conf")) {
		return nil // it is this one; another cluster's is refused elsewhere
	}
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name.Node}}
	if err := api.Get(ctx, n); apierrors.IsNotFound(err) {
		return nil
	} else if err != nil {
		return unanswered("the cluster did not say whether it has a node "+name.Node, err)
	}
	at, here := "", false
	for _, at = range roster.Addresses(n) {
		own, err := hasAddress(name.Addresses, at)
		if err != nil {
			return err
		}
		here = here || own
	}
	own, refused := name.Owns(n)
	switch {
	case refused != nil && (name.Strict || !here):
		return refused
	case here, (own || at == "") && !kube.NodeReady(*n):
		return nil
	}
	fixes := []faults.Action{
		faults.Say("give this machine another name: --node-name NAME, or --with-node-id"),
		faults.OtherControlPlane.Run("or, if the other machine is gone for good, on a healthy control-plane node",
			"hactl node remove "+name.Node),
	}
	if own {
		fixes = append([]faults.Action{
			faults.Here.Run("if this machine is a copy of the other one, first", "hactl reset --forget-identity"),
		}, fixes...)
	}
	return faults.CodePreflight.Fault(fmt.Sprintf("the cluster has a node %s already, at %s", name.Node, cmp.Or(at, "an unknown address")),
		errors.New("two machines with the same name keep replacing each other")).With(fixes...)
}

// unanswered returns the fault of a question that the cluster did not answer, for instance
// because an API server is restarting.
func unanswered(what string, err error) error {
	return fault(what, err, "run the same command again", "if that does not help, on a control-plane node: hactl status")
}

// hasAddress says whether this machine has the address. A host name, which a kubelet may report
// as well, proves nothing.
func hasAddress(addresses func() ([]netip.Prefix, error), text string) (bool, error) {
	a, err := netip.ParseAddr(text)
	if err != nil {
		return false, nil
	}
	have, err := addresses()
	return slices.ContainsFunc(have, func(p netip.Prefix) bool { return p.Addr() == a }), err
}
