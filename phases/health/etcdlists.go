package health

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/outage"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/etcdlist"
)

// outdatedLists returns advice about the API servers whose list of etcd hosts is not that of the members.
func outdatedLists(e Etcd, seen outage.Etcd, pods []corev1.Pod) (advice []string) {
	if !e.External || e.Error != "" {
		return nil
	}
	lists := etcdlist.Lists{}
	for _, p := range pods {
		if p.Labels["component"] == roster.APIServer {
			lists[p.Spec.NodeName] = outage.EtcdURLs(&p)
		}
	}
	var members []etcd.Member
	for _, m := range seen.Report.Members {
		members = append(members, m.Member)
	}
	for _, sentence := range lists.Outdated(members, nil) {
		advice = append(advice, sentence+". "+etcdlist.Fix)
	}
	return advice
}
