package check

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/port/kube"
)

// ordinaryJob returns the metadata of the Job whose pod is to be scheduled.
func (t *Task) ordinaryJob() metav1.ObjectMeta {
	meta := t.Setup.meta(t.Setup.ID + "-ordinary")
	meta.Namespace = cmp.Or(t.Namespace, metav1.NamespaceDefault)
	return meta
}

// AllTainted is why no ordinary pod is scheduled in a cluster without a node for it.
const AllTainted = "every node is tainted or cordoned"

// takesOrdinaryPods ignores the taints with which Kubernetes marks a node's passing troubles.
func takesOrdinaryPods(n corev1.Node) bool {
	return !n.Spec.Unschedulable && !slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool {
		return t.Effect != corev1.TaintEffectPreferNoSchedule && !strings.HasPrefix(t.Key, "node.kubernetes.io/") && !strings.Contains(t.Key, "not-ready")
	})
}

// schedule has a Job create a pod, which needs admission, the controller manager and the scheduler.
func (s *starter) schedule(ctx context.Context) Path {
	path := Path{Kind: Scheduling}
	if !slices.ContainsFunc(s.cluster.nodes, takesOrdinaryPods) {
		path.Code = CodeAllTainted
		return path.with(Broken, AllTainted)
	}
	job := s.job(s.ordinaryJob(), 1, ordinarySpec(s.pauseImage(ctx, nil)))
	if err := s.create(ctx, job); err != nil {
		return refusal(path, err)
	}
	return tryAll(ctx, s.catchUp(), []attempt{{path, func(ctx context.Context) error {
		var pods corev1.PodList
		if err := s.API.List(ctx, &pods, job.Namespace, batchv1.JobNameLabel+"="+job.Name); err != nil {
			return err
		}
		if len(pods.Items) == 0 {
			return s.whyNoPod(ctx, job)
		}
		return whyUnscheduled(pods.Items[0])
	}}})[0]
}

// whyNoPod asks admission itself, because a Job's controller only leaves an event.
func (s *starter) whyNoPod(ctx context.Context, job *batchv1.Job) error {
	if err := s.API.Get(ctx, &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: "default", Namespace: job.Namespace}}); err != nil {
		return err // as in a new cluster
	}
	err := kube.Admit(ctx, s.API, &corev1.Pod{ObjectMeta: s.ordinaryJob(), Spec: job.Spec.Template.Spec})
	if err == nil {
		return errors.New("the controller manager creates no pod for a Job")
	}
	if p := refusal(Path{}, err); p.State == Prevented {
		return &notTried{Prevented, "in namespace " + job.Namespace + ": " + p.Detail}
	}
	return err
}

func whyUnscheduled(p corev1.Pod) error {
	if p.Spec.NodeName != "" {
		return nil
	}
	for _, c := range p.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Message != "" {
			return errors.New(textfile.Foreign(c.Message))
		}
	}
	return errors.New("the scheduler does not take up the pod")
}
