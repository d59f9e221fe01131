package drain

import (
	"cmp"
	"context"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/internal/nodeinfo"
)

// readSubjects finds the workload of each pod, whether it is ready or not, with its exceptions and budgets.
func (s *surveyor) readSubjects(ctx context.Context, f *finding) error {
	f.subjects, f.Others, f.Unmanaged = map[types.UID]*nodeinfo.Workload{}, nil, nil
	f.budgets = map[types.UID]int{}
	byTitle := map[string]*nodeinfo.Workload{}
	for _, g := range f.groups {
		maps.Copy(s.exceptions.metadata, g.controller.metadata)
	}
	for _, p := range f.pods {
		w := s.exceptions.workloadOf(ctx, p)
		subject := cmp.Or(byTitle[w.Title()], &w)
		byTitle[w.Title()], f.subjects[p.UID] = subject, subject
		s.exceptions.grant(ctx, subject, p.Annotations)
		if err := s.noteBudgets(ctx, f, p); err != nil {
			return err
		}
		if metav1.GetControllerOf(p) == nil && p.DeletionTimestamp == nil && !f.keeps(p) {
			f.Unmanaged = append(f.Unmanaged, name(p))
		}
	}
	for _, g := range f.groups {
		subject := f.subjects[g.pods[0].UID]
		delete(byTitle, subject.Title())
		g.Kind, g.Name = subject.Kind, subject.Name
		g.Allows, g.Mistake = subject.Allows, subject.Mistake
		g.Budget, g.BudgetManager = subject.Budget, subject.BudgetManager
		g.DNSCollision = subject.DNSCollision
		if f.keeps(g.pods[0]) {
			g.Obstacle, g.Detail = nodeinfo.Stays, "it is left in place"
		}
	}
	for _, title := range slices.Sorted(maps.Keys(byTitle)) {
		w := byTitle[title]
		hasException := w.Allows != "" || w.Mistake != ""
		if hasException || w.Budget != "" || collides(*w) {
			f.Others = append(f.Others, *w)
		}
	}
	return nil
}

// subjectOf returns the workload of a pod. One that has come since the survey has no exceptions.
func (f *finding) subjectOf(p *corev1.Pod) nodeinfo.Workload {
	return *cmp.Or(f.subjects[p.UID], &nodeinfo.Workload{Kind: "Pod", Namespace: p.Namespace, Name: p.Name})
}

// keeps reports whether a pod remains on the node. No exception keeps one on a node that leaves.
func (f *finding) keeps(p *corev1.Pod) bool {
	return stays(p) || !f.Leaves && f.subjectOf(p).Allows.Has(nodeinfo.LeftInPlace)
}

// readNode notes what a later wait needs to know of the node, and of the pods that remain there.
func (s *surveyor) readNode(ctx context.Context, f *finding) error {
	node, err := getNode(ctx, s.api, f.Node)
	if err != nil {
		return ignoreDenied(err)
	}
	f.BootID, f.Cordoned = node.Status.NodeInfo.BootID, node.Spec.Unschedulable && !Pending(node)
	for _, p := range slices.Concat(f.daemons, f.pods) {
		if f.keeps(p) && containerOf(p) != "" {
			f.Containers = append(f.Containers, containerOf(p))
		}
	}
	return nil
}
