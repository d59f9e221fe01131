package drain

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
)

const (
	// pageSize is how many objects an answer of each has.
	pageSize = 100
	// named is how many pods an error names.
	named = 5
)

// page is an answer to a request for a list.
type page[T any] struct {
	Metadata metav1.ListMeta `json:"metadata"`
	Items    []T             `json:"items"`
}

// get reads the object or the list at a path.
func get[T any](ctx context.Context, api kube.API, at string, query url.Values) (*T, error) {
	if at == noPath {
		return nil, apierrors.NewNotFound(schema.GroupResource{}, "an object with an invalid name")
	}
	request := url.URL{Path: at, RawQuery: query.Encode()}
	data, err := api.Raw(ctx, request.String())
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", at, err)
	}
	object := new(T)
	if err := json.Unmarshal(data, object); err != nil {
		return nil, fmt.Errorf("read %s: %w", at, err)
	}
	return object, nil
}

// each visits the items of a list until visit returns false. Only one page is in memory at a time.
func each[T any](ctx context.Context, api kube.API, at, selector string, visit func(*T) bool) error {
	query := url.Values{"limit": {strconv.Itoa(pageSize)}}
	if selector != "" {
		query.Set("labelSelector", selector)
	}
	for {
		p, err := get[page[T]](ctx, api, at, query)
		if err != nil {
			return err
		}
		for i := range p.Items {
			if !visit(&p.Items[i]) {
				return nil
			}
		}
		if p.Metadata.Continue == "" {
			return nil
		}
		query.Set("continue", p.Metadata.Continue)
	}
}

// inNamespace returns the path of a resource of the core group, or of one object.
func inNamespace(namespace string, resourceAndName ...string) string {
	return below("/api/v1/namespaces", append([]string{namespace}, resourceAndName...)...)
}

// noPath is where an object is whose name no object can have. get does not find it.
const noPath = ""

// below appends names to a path, or returns noPath unless each of them is one segment. The API server
// accepts any text as the name of an owner, a claim or a volume.
func below(root string, names ...string) string {
	for _, name := range names {
		if name == "" || len(content.IsPathSegmentName(name)) > 0 {
			return noPath
		}
	}
	return root + "/" + strings.Join(names, "/")
}

func getNode(ctx context.Context, api kube.API, name string) (*corev1.Node, error) {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
	if err := api.Get(ctx, node); err != nil {
		return nil, fmt.Errorf("read Node %s: %w", name, err)
	}
	return node, nil
}

// podsOn returns the pods of a node that have not ended. A kubelet may list only those of its own
// node, and the API server has an index for this question.
func podsOn(ctx context.Context, api kube.API, node string) ([]corev1.Pod, error) {
	p, err := get[page[corev1.Pod]](ctx, api, "/api/v1/pods", url.Values{"fieldSelector": {"spec.nodeName=" + node}})
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(p.Items, func(p corev1.Pod) bool { return ended(&p) }), nil
}

func ended(p *corev1.Pod) bool {
	return p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed
}

// stays reports whether a pod remains: a static one, and one of a DaemonSet, which would come
// back at once.
func stays(p *corev1.Pod) bool {
	owner := metav1.GetControllerOf(p)
	return p.Annotations[corev1.MirrorPodAnnotationKey] != "" || owner != nil && owner.Kind == "DaemonSet"
}

// ready reports whether a pod is ready and is not being deleted.
func ready(p *corev1.Pod) bool {
	return p.DeletionTimestamp == nil && slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

func name(p *corev1.Pod) string { return p.Namespace + "/" + p.Name }

func list(pods []*corev1.Pod) string {
	var names []string
	for _, p := range pods {
		names = append(names, name(p))
	}
	return report.Names(names, named)
}
