package drain

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
)

const (
	// readPatience is how long a question waits for an API server that is busy.
	readPatience = time.Minute
	// firstNodes is how many Nodes are read unless all are needed.
	firstNodes = 2 * mostExamined
	// together is how many controllers are asked about at once.
	together = 16
	// enoughRefusals ends the dry runs: the drain is refused anyway, and each one may wait for a webhook.
	enoughRefusals = 16
)

// Forecast says what the drain of each node would do, and changes nothing. Each node is judged as if
// it were the only one out of service, besides those that leave.
// The consent has the operator's exceptions.
func Forecast(ctx context.Context, api kube.API, nodes, leaving []string, c Consent) (*nodeinfo.DrainForecast, error) {
	x, err := newExceptions(api, c)
	if err != nil {
		return nil, err
	}
	s := newSurveyor(api, leaving, x.given)
	forecast := &nodeinfo.DrainForecast{Nodes: []nodeinfo.Drain{}}
	for _, node := range nodes {
		found, err := s.survey(ctx, node)
		if err != nil {
			return nil, err
		}
		forecast.Nodes = append(forecast.Nodes, found.Drain)
	}
	forecast.Unmatched, err = s.exceptions.unmatched(ctx, forecast.Nodes)
	return forecast, err
}

// surveyor asks the questions before a drain, and keeps the answers that several nodes share.
type surveyor struct {
	api        kube.API
	leaving    []string
	exceptions *exceptions

	// budgets are those of each namespace.
	budgets map[string]budgets
	// owners has the answer for each direct owner of pods, by its title.
	owners   map[string]*answer
	refusals atomic.Int32
	// nodes and claimed are nil until they are needed.
	nodes        []corev1.Node
	hasMoreNodes bool
	claimed      []*corev1.PersistentVolume
	examined     map[string]*room
}

// answer is what is known of the owner of some pods. Its controller is nil if that is gone.
type answer struct {
	controller *controller
	refusal    error
}

// finding is the result of a survey, with what the eviction needs of it.
type finding struct {
	nodeinfo.Drain
	// owed has what an earlier drain of the node waits for, too.
	owed nodeinfo.Drain
	// daemons are the ready pods of DaemonSets, and pods all others but static ones.
	pods, daemons []*corev1.Pod
	// subjects has the workload of each of these pods, with its exceptions.
	subjects map[types.UID]*nodeinfo.Workload
	volumes  map[types.UID][]*corev1.PersistentVolume
	// budgets has the number of PodDisruptionBudgets that select each of them.
	budgets map[types.UID]int
	// groups are in the order of Workloads. groupOf has them by the titles of their pods' owners.
	groups  []*group
	groupOf map[string]*group
}

// group is a workload with its ready pods on the node, those first that another node would take.
type group struct {
	nodeinfo.Workload
	controller *controller
	pods       []*corev1.Pod
}

func newSurveyor(api kube.API, leaving []string, given []nodeinfo.DrainException) *surveyor {
	api = kube.Patient(api, readPatience)
	return &surveyor{
		api: api, leaving: leaving, owners: map[string]*answer{}, examined: map[string]*room{},
		exceptions: &exceptions{api: api, given: given, metadata: map[string]*metav1.ObjectMeta{}},
		budgets:    map[string]budgets{},
	}
}

func (s *surveyor) survey(ctx context.Context, node string) (*finding, error) {
	f := &finding{volumes: map[types.UID][]*corev1.PersistentVolume{}, groupOf: map[string]*group{}}
	f.Node, f.Leaves = node, slices.Contains(s.leaving, node)
	if err := s.readPods(ctx, f); err != nil {
		return nil, err
	}
	err := s.judge(ctx, f)
	if apierrors.IsForbidden(err) {
		err = s.judgeAsKubelet(ctx, f)
	}
	for _, g := range f.groups {
		f.Workloads = append(f.Workloads, g.Workload)
	}
	if err == nil {
		err = s.readNode(ctx, f)
	}
	return f, err
}

func (s *surveyor) readPods(ctx context.Context, f *finding) error {
	pods, err := podsOn(ctx, s.api, f.Node)
	if err != nil {
		return err
	}
	for i := range pods {
		p := &pods[i]
		if stays(p) {
			owner, _ := ownerOf(p)
			if owner.Kind == daemonSet && ready(p) {
				f.daemons = append(f.daemons, p)
			}
			continue
		}
		f.pods = append(f.pods, p)
		f.volumes[p.UID], err = volumesOf(ctx, s.api, p)
		// A kubelet loses its right to a claim when the pod ends.
		if err != nil && !apierrors.IsForbidden(err) {
			return err
		}
	}
	return nil
}

// judge asks all questions, which takes the rights of an administrator.
func (s *surveyor) judge(ctx context.Context, f *finding) error {
	err := s.askOwners(ctx, f, func(ctx context.Context, owner nodeinfo.Workload, p *corev1.Pod) (a answer, err error) {
		a.controller, err = readController(ctx, s.api, owner)
		if err == nil && a.controller != nil && s.refusals.Load() < enoughRefusals {
			a.refusal, err = refusalOf(ctx, s.api, a.controller, p)
		}
		return a, err
	})
	if err == nil {
		err = s.judgeDaemons(ctx, f)
	}
	if err != nil || len(f.groups) == 0 && !f.Leaves {
		return err
	}
	if s.nodes == nil {
		err = s.readNodes(kube.FirstPage(ctx, firstNodes))
	}
	if err == nil && s.hasMoreNodes && s.needsAllNodes(f) {
		err = s.readNodes(ctx)
	}
	if err != nil {
		return err
	}
	if err := s.placeAll(ctx, f); err != nil {
		return err
	}
	for _, g := range f.groups {
		if err := s.judgeOthers(ctx, f.Node, g); err != nil {
			return err
		}
		s.judgeCompany(f, g)
	}
	if f.Leaves {
		f.Volumes, err = s.onlyCopies(ctx, f)
	}
	return err
}

// readNodes lists them. Most pods find room on the first few, and a list of all for each drain would make the
// traffic of a run grow with the square of the cluster's size.
func (s *surveyor) readNodes(ctx context.Context) error {
	var list corev1.NodeList
	if err := s.api.List(ctx, &list, "", ""); err != nil {
		return fmt.Errorf("list the Nodes: %w", err)
	}
	s.nodes, s.hasMoreNodes = list.Items, list.Continue != ""
	return nil
}

// needsAllNodes reports whether an answer could be "no other node", which some of them cannot give.
func (s *surveyor) needsAllNodes(f *finding) bool {
	return f.Leaves || slices.ContainsFunc(f.pods, func(p *corev1.Pod) bool {
		affinity := p.Spec.Affinity
		isDrawn := affinity != nil && affinity.PodAffinity != nil && len(affinity.PodAffinity.RequiredDuringSchedulingIgnoredDuringExecution) > 0
		return isDrawn || slices.ContainsFunc(f.volumes[p.UID], func(v *corev1.PersistentVolume) bool { return s.pins(v, f.Node) })
	})
}

// askOwners asks once about each owner of a ready pod, and sorts these pods into groups.
func (s *surveyor) askOwners(ctx context.Context, f *finding, ask func(context.Context, nodeinfo.Workload, *corev1.Pod) (answer, error)) error {
	questions, asking := errgroup.WithContext(ctx)
	questions.SetLimit(together)
	for _, p := range f.pods {
		owner, owned := ownerOf(p)
		if !owned || !ready(p) || s.owners[owner.Title()] != nil {
			continue
		}
		a := &answer{}
		s.owners[owner.Title()] = a
		questions.Go(func() (err error) {
			*a, err = ask(asking, owner, p)
			if a.refusal != nil {
				s.refusals.Add(1)
			}
			return err
		})
	}
	if err := questions.Wait(); err != nil {
		clear(s.owners)
		return err
	}
	f.groups = nil
	clear(f.groupOf)
	for _, p := range f.pods {
		if owner, owned := ownerOf(p); owned && ready(p) {
			f.addToGroup(p, owner, s.owners[owner.Title()])
		}
	}
	return s.readSubjects(ctx, f)
}

func (f *finding) addToGroup(p *corev1.Pod, owner nodeinfo.Workload, a *answer) {
	if a.controller == nil || a.controller.Desired == 0 { // the pod is about to be deleted anyway
		return
	}
	i := slices.IndexFunc(f.groups, func(g *group) bool { return g.Title() == a.controller.Title() })
	if i < 0 {
		i, f.groups = len(f.groups), append(f.groups, &group{Workload: a.controller.Workload, controller: a.controller})
	}
	g := f.groups[i]
	f.groupOf[owner.Title()] = g
	g.pods = append(g.pods, p)
	g.Here++
	g.Ready = max(g.Ready, g.Here) // the controller's status may be behind
	if a.refusal != nil {
		g.Obstacle, g.Detail = nodeinfo.Refused, "no replacement would be admitted: "+textfile.Foreign(a.refusal.Error())
	}
}

// placeAll finds nodes in the order of the evictions: first for one pod of each workload that has no
// ready pod elsewhere, then for the others.
func (s *surveyor) placeAll(ctx context.Context, f *finding) error {
	pl := &placement{surveyor: s, from: f.Node, rooms: map[string]*room{}}
	tried := map[*group]int{}
	placeNext := func(g *group) error {
		i := tried[g]
		tried[g]++
		if g.Obstacle == nodeinfo.Stays {
			return nil
		}
		// The old pod has what admission has added, such as sidecars. Only the template says whether
		// the pod has chosen its node itself.
		p := *g.pods[i]
		p.Spec.NodeName = g.controller.replacement(g.pods[i]).Spec.NodeName
		obstacle, detail, err := pl.place(ctx, &p, f.volumes[p.UID])
		if obstacle == "" {
			g.pods[g.Movable], g.pods[i] = g.pods[i], g.pods[g.Movable]
			g.Movable++
		} else if g.Obstacle == "" {
			g.Obstacle, g.Detail = obstacle, detail
		}
		return err
	}
	for _, g := range f.groups {
		if g.Exposed() && g.Desired > 1 {
			if err := placeNext(g); err != nil {
				return err
			}
		}
	}
	for _, g := range f.groups {
		for tried[g] < len(g.pods) {
			if err := placeNext(g); err != nil {
				return err
			}
		}
	}
	return nil
}

// judgeOthers looks at the other replicas of a workload whose ready pods are all on the node.
func (s *surveyor) judgeOthers(ctx context.Context, node string, g *group) error {
	if !g.Exposed() || g.Obstacle == nodeinfo.Refused || g.Obstacle == nodeinfo.Stays || g.Obstacle == nodeinfo.Tied && g.Movable == 0 {
		return nil
	}
	// Of two pods that can move, one can go ahead.
	if g.Ready >= g.Desired || g.Here > 1 && g.Movable > 0 {
		if g.Obstacle == "" && toleratesCordon(g.pods[0]) {
			g.Obstacle, g.Detail = nodeinfo.Tolerant, "its pods tolerate the cordon, so they may return to this node"
		}
		return nil
	}
	var stuck *corev1.Pod
	starting := false
	err := g.controller.eachPod(ctx, s.api, func(p *corev1.Pod) bool {
		switch {
		case p.Spec.NodeName == node && (ready(p) || g.Movable == 0):
		case ready(p) || maySoonBeReady(p):
			starting = true
		case stuck == nil || p.DeletionTimestamp == nil: // a replacement says more than the pod before it
			stuck = p
		}
		return !starting
	})
	switch {
	case stuck != nil && !starting:
		why, downNode := explainUnready(ctx, s.api, stuck)
		g.Obstacle = nodeinfo.Degraded
		g.Detail = fmt.Sprintf("only %d of its %d pods are ready; %s", g.Ready, g.Desired, why)
		g.DownNode = downNode
	case starting || g.Movable > 0:
		g.Obstacle, g.Detail = nodeinfo.Starting, "its other pods are not ready yet"
	}
	return err
}
