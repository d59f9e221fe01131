package drift

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/templates/patch"
)

// Objects are the adopted changes of objects. They are in the cluster, because any control
// plane may upgrade an addon. Who can write them can write the configuration of the
// cluster, too, which can do more.
type Objects struct {
	// Patches are those of the addons, nil if there are none.
	Patches *patch.Set

	// data has the patches by file name, and with the key others the titles of objects
	// that hactl leaves alone, one a line. It has no content for them, so that it cannot
	// grant rights.
	data map[string]string
}

const (
	objectsName = "hactl-adopted"
	others      = "left-alone"
)

func objectsMap() *corev1.ConfigMap {
	return &corev1.ConfigMap{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"},
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: objectsName},
	}
}

// ReadObjects returns the adopted changes. A user who may not read them, such as a worker,
// gets none. The API server may take limit to answer.
func ReadObjects(ctx context.Context, api kube.API, limit time.Duration) (*Objects, error) {
	cm := objectsMap()
	err := kube.Retry(ctx, api, limit, kube.Title(cm), func(ctx context.Context) error {
		err := api.Get(ctx, cm)
		if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
			return nil
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{}
	for name, content := range cm.Data {
		if name != others {
			files[name] = []byte(content)
		}
	}
	set, err := patch.Parse(files)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", kube.Title(cm), err)
	}
	return &Objects{Patches: set, data: cm.Data}, nil
}

// Leave reports whether hactl leaves an object alone.
func (o *Objects) Leave(obj kube.Object) bool { return slices.Contains(o.left(), kube.Title(obj)) }

func (o *Objects) left() []string {
	return strings.FieldsFunc(o.data[others], func(r rune) bool { return r == '\n' })
}

// addons are the objects whose changes are patches, by target.
var addons = map[string]string{
	patch.CoreDNS: "Deployment kube-system/coredns", patch.KubeProxy: "DaemonSet kube-system/kube-proxy",
}

// change forgets the selected objects, and records the items among them.
func (o *Objects) change(selected func(string) bool, items []Item) error {
	data := maps.Clone(o.data)
	if data == nil {
		data = map[string]string{}
	}
	for target, title := range addons {
		if selected(title) {
			delete(data, target+".json")
		}
	}
	left := slices.DeleteFunc(o.left(), selected)
	for _, it := range items {
		if it.object == nil || !selected(it.Name) {
			continue
		}
		target := ""
		for t, title := range addons {
			if title == it.Name && it.object.Old != nil {
				target = t
			}
		}
		if target == "" {
			left = append(left, it.Name)
			continue
		}
		want, err := encode(it.object.Object)
		live, failed := encode(it.object.Old)
		if err = errors.Join(err, failed); err != nil {
			return err
		}
		patches, err := between(target, want, live)
		if err != nil {
			return fmt.Errorf("adopt %s: %w", it.Name, err)
		}
		maps.Copy(data, patches)
	}
	delete(data, others)
	if len(left) > 0 {
		data[others] = strings.Join(left, "\n")
	}
	o.data = data
	return nil
}

// encode returns an object without the metadata that a change gives it.
func encode(o kube.Object) ([]byte, error) {
	o = o.DeepCopyObject().(kube.Object)
	o.SetManagedFields(nil)
	o.SetResourceVersion("")
	return json.Marshal(o)
}

// write stores the changes in the cluster.
func (o *Objects) write(ctx context.Context, api kube.API, limit time.Duration) error {
	cm := objectsMap()
	cm.Data = o.data
	if len(o.data) > 0 {
		return kube.Replace(ctx, api, limit, cm)
	}
	if err := api.Delete(ctx, cm); !apierrors.IsNotFound(err) {
		return err
	}
	return nil
}
