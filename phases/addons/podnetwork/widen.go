package podnetwork

import (
	"context"
	"errors"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// networksVariable has the pod ranges after a widening. start.sh removes the rules for any others.
const networksVariable = "POD_NETWORKS"

// Widening is the input of WidenPhase. Each range of To contains that of From.
type Widening struct {
	Host     host.Host
	API      kube.API
	From, To []netip.Prefix
	DryRun   bool
}

// WidenPhase restarts flannel with the wider ranges, one node at a time. Pods keep their addresses and routes.
func WidenPhase() workflow.Phase[Widening] {
	return workflow.Phase[Widening]{
		Name: "pod-network", Title: "give flannel the wider pod range",
		Apply: func(ctx context.Context, w *Widening) error { return w.apply(ctx) },
	}
}

func (w *Widening) apply(ctx context.Context) error {
	u := &Update{API: w.API}
	d, err := u.read(ctx)
	if err == nil {
		err = w.check(ctx)
	}
	if err == nil {
		err = kube.Retry(ctx, w.API, time.Minute, "flannel's settings", w.write)
	}
	if err != nil || w.DryRun {
		return err
	}
	image := *imageOf(d)
	err = u.roll(ctx, image, image, 1, complete)
	if err != nil {
		return err
	}
	return u.change(ctx, image, "", 1)
}

// check refuses ranges whose added part is in use, as far as the API and this machine's routes show.
func (w *Widening) check(ctx context.Context) error {
	var nodes corev1.NodeList
	err := w.API.List(ctx, &nodes, "", "")
	if err != nil {
		return err
	}
	var used []string
	for _, n := range nodes.Items {
		if !kube.NodeReady(n) && n.Spec.PodCIDR != "" {
			return faults.CodeUnsafe.Fault("flannel cannot restart on "+n.Name+", which is not Ready", nil, "bring it back, or remove it")
		}
		used = append(used, roster.Addresses(&n)...)
	}
	services, err := serviceCIDRs(ctx, w.API)
	if err != nil {
		return err
	}
	for _, p := range services {
		used = append(used, p.String())
	}
	for _, family := range []string{"-4", "-6"} {
		routes, _ := w.Host.Probe(ctx, "ip", family, "route") // the machine may lack the family
		used = append(used, strings.Fields(string(routes))...)
	}
	taken := slices.IndexFunc(used, w.adds)
	if taken >= 0 {
		return faults.CodeUnsafe.Fault("the pod range "+config.Join(w.To)+" is partly in use",
			errors.New("a Node, a route of this machine or the Services have "+used[taken]), "choose a range without it")
	}
	return nil
}

// adds reports whether an address or a range lies in the added part.
func (w *Widening) adds(text string) bool {
	used, _ := netip.ParsePrefix(text)
	address, err := netip.ParseAddr(text)
	if err == nil {
		used = netip.PrefixFrom(address, address.BitLen())
	}
	return slices.ContainsFunc(w.To, used.Overlaps) && !slices.ContainsFunc(w.From, used.Overlaps)
}

var network = regexp.MustCompile(`("(IPv6)?Network": *")[^"]+`)

// write changes only the ranges and the script, so that other edits stay.
func (w *Widening) write(ctx context.Context) error {
	settings := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: ObjectName, Namespace: metav1.NamespaceSystem}}
	d, err := (&Update{API: w.API}).read(ctx)
	if err == nil {
		err = w.API.Get(ctx, settings)
	}
	if err != nil {
		return err
	}
	var networks []string
	conf := settings.Data["net-conf.json"]
	for _, subnet := range w.To {
		networks = append(networks, subnet.Masked().String())
		for _, match := range network.FindAllStringSubmatch(conf, -1) {
			if (match[2] != "") == subnet.Addr().Is6() {
				conf = strings.Replace(conf, match[0], match[1]+subnet.Masked().String(), 1)
			}
		}
	}
	settings.Data = map[string]string{"net-conf.json": conf, "start.sh": startScript}
	err = w.API.Update(ctx, settings)
	if err != nil {
		return err
	}
	c := &d.Spec.Template.Spec.Containers[0]
	c.Env = slices.DeleteFunc(c.Env, func(v corev1.EnvVar) bool { return v.Name == networksVariable })
	c.Env = append(c.Env, corev1.EnvVar{Name: networksVariable, Value: strings.Join(networks, " ")})
	return w.API.Update(ctx, d)
}
