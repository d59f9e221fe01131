package observe

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/addons/netpolicy"
	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/phases/addons/podnetwork"
)

func (o *observer) kubectl(ctx context.Context, via *fleet.Host, args ...string) ([]byte, error) {
	return via.Query(ctx, fleet.Call{Argv: plan.Kubectl(o.spec, via.Host, args...)})
}

// ownObjects reads the cluster's age, the record of the nodes' labels and hactl's pod network, with one kubectl.
func (o *observer) ownObjects(ctx context.Context, via *fleet.Host) error {
	out, err := o.kubectl(ctx, via, "get", "namespace/kube-system", "daemonset/hactl-flannel", "configmap/"+plan.LabelRecord,
		"daemonset/"+podparts.Policies.Object, "configmap/"+podparts.Policies.Object,
		"--namespace", "kube-system", "--ignore-not-found", "--output", "json")
	if err != nil {
		return err
	}
	var list struct {
		Items []struct {
			appsv1.DaemonSet
			Data map[string]string
		}
	}
	err = json.Unmarshal(out, &list)
	if err != nil {
		return fmt.Errorf("read hactl's objects: %w", err)
	}
	c := o.state.Cluster
	var policyRecord map[string]string
	var controller appsv1.DaemonSet
	for _, item := range list.Items {
		containers := item.Spec.Template.Spec.Containers
		switch {
		case item.Kind == "Namespace":
			c.Created = item.CreationTimestamp.UTC()
		case item.Name == podparts.Policies.Object && item.Kind == "ConfigMap":
			policyRecord = item.Data
		case item.Name == podparts.Policies.Object:
			controller = item.DaemonSet
		case len(containers) > 0 && o.asks.PodNetwork && o.spec.NamesPodNetwork():
			c.Flannel, c.FlannelUpdating = containers[0].Image, item.Annotations[podnetwork.PreviousImage] != ""
			c.FlannelRestarting = item.Annotations[podnetwork.PreviousImage] == c.Flannel
			c.Guard = vxlanguard.SettingsOf(&item.Spec.Template.Spec)
		case item.Data != nil:
			err = o.labelRecord(item.Data)
		}
	}
	c.Policies = netpolicy.Of(policyRecord, &controller.Spec.Template.Spec)
	c.PoliciesUpdating = controller.Annotations[podnetwork.PreviousImage] != ""
	return err
}

// learnAddresses tells the description which addresses its hosts have. In a cluster that stays without the policy
// controller, new nodes register like the others.
func (o *observer) learnAddresses() {
	c := o.state.Cluster
	lacksController := c != nil && c.Flannel != "" && c.Policies.State != netpolicy.On
	held := map[string][]string{}
	if !lacksController || o.spec.NetworkPolicies == config.On {
		for name, host := range o.state.Hosts {
			held[name] = host.Addresses
		}
	}
	o.spec.LearnAddresses(held)
}

func (o *observer) labelRecord(entries map[string]string) (err error) {
	o.state.Cluster.LabelRecord = map[string]spec.Labeling{}
	for name, text := range entries {
		var m spec.Labeling
		if err == nil {
			err = json.Unmarshal([]byte(text), &m)
		}
		o.state.Cluster.LabelRecord[name] = m
	}
	if err != nil {
		return fmt.Errorf("read ConfigMap kube-system/%s: %w", plan.LabelRecord, err)
	}
	return nil
}

func (o *observer) proxyServer(ctx context.Context, via *fleet.Host) error {
	isNew := func(h spec.Host) bool { return o.state.Hosts[h.Name] != nil && !o.state.Hosts[h.Name].Joined() }
	if !slices.ContainsFunc(o.spec.Present(spec.Worker), isNew) {
		return nil
	}
	out, err := o.kubectl(ctx, via, "get", "configmap", "kube-proxy", "--namespace", "kube-system", "--ignore-not-found",
		"--output", `jsonpath={.data.kubeconfig\.conf}`)
	conf, unreadable := clientcmd.Load(out)
	if err != nil || unreadable != nil { // then someone else looks after kube-proxy
		return err
	}
	for _, c := range conf.Clusters {
		o.state.Cluster.ProxyServer = c.Server
	}
	return nil
}
