//go:build linux && e2e && soak

package e2e

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/e2e/nodes"
)

// reflected is what a controller knows of the ConfigMaps in namespace default: the store that a
// reflector of client-go fills, as in every informer.
type reflected struct {
	store  cache.Store
	source *cache.ListWatch
}

// startReflector starts a reflector behind the load balancer, with the administrator's kubeconfig of a
// control plane. It runs until the test ends.
func startReflector(t *testing.T, lab *nodes.Lab, cp *nodes.Node) *reflected {
	t.Helper()
	kubeconfig, err := cp.ReadFile(t.Context(), "/etc/kubernetes/admin.conf")
	if err != nil {
		t.Fatal(err)
	}
	c, err := clientcmd.RESTConfigFromKubeConfig(kubeconfig)
	if err != nil {
		t.Fatal(err)
	}
	scheme := runtime.NewScheme()
	if err := corev1.AddToScheme(scheme); err != nil {
		t.Fatal(err)
	}
	c.Host, c.APIPath, c.GroupVersion, c.Dial = "https://"+lab.Endpoint(), "/api", &corev1.SchemeGroupVersion, lab.Dial
	c.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	client, err := rest.RESTClientFor(c)
	if err != nil {
		t.Fatal(err)
	}
	r := &reflected{
		store:  cache.NewStore(cache.MetaNamespaceKeyFunc),
		source: cache.NewListWatchFromClient(client, "configmaps", metav1.NamespaceDefault, fields.Everything()),
	}
	// By default, it would sleep for up to a minute after a long outage.
	often := cache.ReflectorOptions{Backoff: &wait.Backoff{Duration: time.Second, Factor: 1, Steps: 1, Jitter: 1}}
	reflector := cache.NewReflectorWithOptions(r.source, &corev1.ConfigMap{}, r.store, often)
	go reflector.RunWithContext(t.Context())
	return r
}

// stale compares the store with a fresh list, and returns what is missing, deleted or old in the
// store. What changes after the list does not count.
func (r *reflected) stale(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	obj, err := r.source.ListWithContext(ctx, metav1.ListOptions{})
	if err != nil {
		return "", err
	}
	list := obj.(*corev1.ConfigMapList)
	version := func(text string) uint64 {
		n, _ := strconv.ParseUint(text, 10, 64)
		return n
	}
	now, fresh := version(list.ResourceVersion), map[string]uint64{}
	for _, m := range list.Items {
		fresh[m.Name] = version(m.ResourceVersion)
	}
	var stale []string
	for _, obj := range r.store.List() {
		m := obj.(*corev1.ConfigMap)
		if v := version(m.ResourceVersion); v != fresh[m.Name] && v <= now {
			stale = append(stale, fmt.Sprintf("%s has version %d, not %d", m.Name, v, fresh[m.Name]))
		}
		delete(fresh, m.Name)
	}
	for name := range fresh {
		stale = append(stale, name+" is missing")
	}
	return strings.Join(stale, ", "), nil
}

// current fails the test unless the store equals a fresh list within 30 seconds.
func (r *reflected) current(t *testing.T) {
	t.Helper()
	began := time.Now()
	eventually(t, 30*time.Second, "an informer to know what a fresh list has", func() (bool, string) {
		stale, err := r.stale(t.Context())
		return err == nil && stale == "", fmt.Sprint(stale, err)
	})
	t.Logf("an informer that had watched before was current after %.1f s, with %d objects", time.Since(began).Seconds(), len(r.store.List()))
}
