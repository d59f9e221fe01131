package upgrade

import (
	"errors"
	"maps"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	kubeletconfig "k8s.io/kubelet/config/v1beta1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/node/nodefiles"
)

// editables are the documents that users edit, in their types.
type editables struct {
	Pods    [4]corev1.Pod
	Kubelet kubeletconfig.KubeletConfiguration
	DNS     appsv1.DeploymentSpec
	Proxy   appsv1.DaemonSetSpec
}

func (p *plane) workloads() (*appsv1.Deployment, *appsv1.DaemonSet) {
	dns, proxy := &appsv1.Deployment{ObjectMeta: inSystem("coredns")}, &appsv1.DaemonSet{ObjectMeta: inSystem("kube-proxy")}
	p.must(errors.Join(p.API.Get(p.T.Context(), dns), p.API.Get(p.T.Context(), proxy)))
	return dns, proxy
}

func (p *plane) load() *editables {
	dns, proxy := p.workloads()
	e := &editables{DNS: dns.Spec, Proxy: proxy.Spec}
	for i, file := range nodefiles.Manifests() {
		p.must(yaml.Unmarshal(p.Read(file), &e.Pods[i]))
	}
	p.must(yaml.Unmarshal(p.Read(kubeletFile), &e.Kubelet))
	return e
}

func (p *plane) text(data []byte, err error) string {
	p.must(err)
	return string(data)
}

func (p *plane) store(e *editables) {
	for i, file := range nodefiles.Manifests() {
		p.File(file, p.text(yaml.Marshal(&e.Pods[i])), 0o600)
	}
	p.File(kubeletFile, p.text(yaml.Marshal(&e.Kubelet)), 0o600)
	dns, proxy := p.workloads()
	dns.Spec, proxy.Spec = e.DNS, e.Proxy
	p.must(p.API.Set(dns, proxy))
}

// mutate sets, changes or removes one random field at or below v.
func mutate(r *rand.Rand, v reflect.Value) {
	if q, ok := v.Addr().Interface().(*resource.Quantity); ok {
		*q = *resource.NewQuantity(1+r.Int64N(9), resource.DecimalSI)
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		if v.NumField() == 0 { // being there is its only setting
			return
		}
		field := v.Field(r.IntN(v.NumField()))
		for tries := r.IntN(2) * 20; field.IsZero() && tries > 0; tries-- { // most fields are not set
			field = v.Field(r.IntN(v.NumField()))
		}
		if name := v.FieldByName("Name"); name.IsValid() && field.Addr().Equal(name.Addr()) && r.IntN(8) > 0 { // most new names are refused
			mutate(r, v)
		} else if field.CanSet() {
			mutate(r, field)
		}
	case reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		} else if r.IntN(4) == 0 {
			v.SetZero()
			return
		}
		mutate(r, v.Elem())
	case reflect.Slice:
		i := r.IntN(v.Len() + 1)
		if i == v.Len() {
			v.Set(reflect.Append(v, reflect.Zero(v.Type().Elem())))
		} else if r.IntN(3) == 0 {
			v.Set(reflect.AppendSlice(v.Slice(0, i), v.Slice(i+1, v.Len())))
			return
		}
		mutate(r, v.Index(i))
	case reflect.Map:
		value := reflect.New(v.Type().Elem()).Elem()
		mutate(r, value)
		if v.IsNil() || r.IntN(4) == 0 {
			v.Set(reflect.MakeMap(v.Type()))
		}
		v.SetMapIndex(reflect.ValueOf("edited").Convert(v.Type().Key()), value)
	case reflect.String:
		if !strings.HasPrefix(v.String(), "registry.k8s.io/") {
			v.SetString(v.String() + "x")
		} else { // an image's tag is the upgrade's
			v.SetString("x" + v.String())
		}
	case reflect.Bool:
		v.SetBool(!v.Bool())
	case reflect.Int32, reflect.Int64:
		v.SetInt(v.Int() ^ 1)
	}
}

// For random edits, an upgrade changes the version and nothing else, or is refused before it
// changes anything.
func TestUpgradeKeepsRandomEdits(t *testing.T) {
	seeds := 30
	if testing.Short() {
		seeds = 5
	}
	upgraded := 0
	for seed := range uint64(seeds) {
		onPlane(t, func(t *testing.T, p *plane) {
			r, e := rand.New(rand.NewPCG(seed, 0)), p.load()
			for _, part := range []reflect.Value{
				reflect.ValueOf(&e.Pods[r.IntN(4)].Spec.Containers[0]), reflect.ValueOf(&e.Pods[r.IntN(4)].Spec),
				reflect.ValueOf(&e.DNS.Template.Spec.Containers[0]), reflect.ValueOf(&e.DNS),
				reflect.ValueOf(&e.Proxy.Template.Spec.Containers[0]), reflect.ValueOf(&e.Proxy.Template.Spec),
				reflect.ValueOf(&e.Kubelet),
			} {
				mutate(r, part.Elem())
			}
			p.store(e)
			before := p.Snapshot()
			want := strings.ReplaceAll(p.text(yaml.Marshal(p.load())), ":v1.37.1", ":v1.37.2")
			if err := p.upgrade(); err != nil {
				if t.Logf("seed %d: %v", seed, err); !maps.Equal(before, p.Snapshot()) {
					t.Errorf("seed %d: the upgrade failed after it had changed something", seed)
				}
				return
			}
			upgraded++
			withoutFix := strings.ReplaceAll(p.text(yaml.Marshal(p.load())), "etcd:3.7.5-0", "etcd:3.7.0-0")
			if diff := cmp.Diff(want, withoutFix); diff != "" {
				t.Errorf("seed %d: -want +got\n%s", seed, diff)
			}
		})
	}
	if upgraded < seeds/2 {
		t.Errorf("only %d of %d upgrades were accepted", upgraded, seeds)
	}
}
