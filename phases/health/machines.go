package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
)

// trouble is all that is wrong on one machine.
type trouble struct {
	what   []string
	parts  []part
	look   []faults.Action // where to look for the first of them
	gone   bool            // the machine may be lost
	member bool            // the data of its etcd member may be, and the others have it
}

// mostAlike is how many nodes may have the same problem with a finding for each.
const mostAlike = 5

// key is equal for machines with the same problem.
func (t *trouble) key() string { return strings.Join(t.what, "; ") }

// lookOn returns the first fixes, for these machines.
func (t *trouble) lookOn(heading string, names ...string) []faults.Action {
	list := slices.Clone(t.look)
	list[0].Place, list[0].Host = faults.OnHost, strings.Join(names, ",")
	list[0] = list[0].Under(heading)
	return list
}

// ofMany returns one finding for machines with the same problem.
func (t *trouble) ofMany(names []string) faults.Finding {
	what := fmt.Sprintf("%d nodes: %s: %s", len(names), t.key(), report.Names(names, report.Most))
	f := faults.Finding{Code: faults.MachineDown, What: what}.With(t.lookOn("on each of them", names...)...)
	if t.gone {
		f = f.With(faults.RemoveLost("for each whose machine is gone for good", "NAME").GivingUp(names...))
	}
	return f
}

// machines returns one finding for each machine, because several problems of one
// machine often have the same cause, and one for many machines with the same problem.
func (r *Report) machines() []faults.Finding {
	var list []faults.Finding
	troubles := r.troubles()
	same := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(troubles)) {
		same[troubles[name].key()] = append(same[troubles[name].key()], name)
	}
	for _, name := range slices.Sorted(maps.Keys(troubles)) {
		t := troubles[name]
		if names := same[t.key()]; len(names) > mostAlike {
			if name == names[0] {
				list = append(list, t.ofMany(names))
			}
			continue
		}
		f := faults.Finding{Code: faults.MachineDown, Node: name, What: name + ": " + t.key()}.With(t.lookOn("on "+name, name)...)
		if t.member {
			f = f.With(faults.RunOn(name, "if the data of the member is damaged, there", "hactl etcd member replace "+name))
		}
		if t.gone && name != r.Node {
			f = f.With(faults.RemoveLost("if the machine is gone for good", name))
		}
		list = append(list, f)
	}
	return list
}

// EachMachine returns a finding with the code MachineDown for each machine in trouble, however many are alike. The
// findings have no fixes.
func (r *Report) EachMachine() (list []faults.Finding) {
	troubles := r.troubles()
	for _, name := range slices.Sorted(maps.Keys(troubles)) {
		list = append(list, faults.Finding{Code: faults.MachineDown, Node: name, What: name + ": " + troubles[name].key()})
	}
	return list
}

// FailingServers names those of a machine's etcd member and API server that do not work.
func (r *Report) FailingServers(name string) (servers []string) {
	isSilent := func(m Member) bool { return m.Name == name && m.Error != "" && m.Role != Learner }
	if slices.ContainsFunc(r.Etcd.Members, isSilent) {
		servers = append(servers, etcdPod)
	}
	if slices.ContainsFunc(r.APIServers.Items, func(s APIServer) bool { return s.Name == name && s.State != OK }) {
		servers = append(servers, apiServerPod)
	}
	return servers
}

// OnlyLacksPods reports whether all that is wrong with a machine is that pods have no network there.
func (r *Report) OnlyLacksPods(name string) bool {
	t := r.troubles()[name]
	return t != nil && slices.Equal(t.parts, []part{partPods})
}

// troubles returns what is wrong with nodes, members and API servers, by machine.
func (r *Report) troubles() map[string]*trouble {
	all := map[string]*trouble{}
	add := func(name string, p part, what string, look ...faults.Action) *trouble {
		if all[name] == nil {
			all[name] = &trouble{look: look}
		}
		t := all[name]
		t.what, t.parts = append(t.what, what), append(t.parts, p)
		return t
	}
	for _, n := range r.Nodes.Items {
		unready := "the node is not ready (" + strings.TrimSuffix(n.Reason, ".") + ")"
		switch {
		case !n.Ready && strings.Contains(n.Reason, "NetworkPluginNotReady"): // as its kubelet reports
			add(n.Name, partPods, unready,
				faults.Here.Look("check the pods of the pod network", "crictl ps -a").Then("or install one, if the cluster has none yet"))
		case !n.Ready:
			add(n.Name, partNode, unready, faults.Here.Look("", "systemctl status kubelet")).gone = true
		case n.NoNetwork != "":
			add(n.Name, partPods, "the node has no pod network ("+strings.TrimSuffix(n.NoNetwork, ".")+")",
				faults.Here.Look("see whether the pod network has a pod there", "crictl pods"),
				faults.AnyControlPlane.Look("and its DaemonSet", "kubectl get daemonsets -A"))
		}
	}
	for _, m := range r.Etcd.Members {
		if m.Name != "" && m.Error != "" && m.Role != Learner && (!r.Etcd.External || r.hasNode(m)) {
			t := add(m.Name, partDatastore, "its etcd member does not answer", faults.Here.Look("", "crictl ps -a --name etcd"))
			t.gone = true // the API reports a lost node only after a minute
			t.member = r.Etcd.MayFail >= 0 && !r.Etcd.External
		}
	}
	for _, s := range r.APIServers.Items {
		if s.Name != "" && s.State != OK {
			add(s.Name, partAPIServer, "its API server: "+string(s.State), faults.Here.Look("", "crictl ps -a --name kube-apiserver"))
		}
	}
	return all
}
