package rotateca

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/port/kube"
)

// front-proxy-ca gets no bridge: after a rollback, it would let the withdrawn key log in as any
// user. So aggregated API servers must accept the new CA before it signs. Those built on
// k8s.io/apiserver reload it; others read it only when they start.

const (
	apiServicesPath = "/apis/apiregistration.k8s.io/v1/apiservices"
	// reloadLimit is how long after its publication a server may take to see the new CA. When an API
	// server has restarted, watches pause for up to a minute: first kube-proxy's, then the pod's.
	reloadLimit = 2 * time.Minute
)

// apiService is the part of an APIService that leads to its server.
type apiService struct {
	Spec struct {
		Group, Version string
		Service        *struct {
			Namespace, Name string
			Port            int32
		}
	}
}

// aggregatedServer is a pod behind an APIService.
type aggregatedServer struct {
	pod           *corev1.Pod
	address, path string
}

func (t *Task) aggregatedServers(ctx context.Context) (list []aggregatedServer, err error) {
	err = eachItem(ctx, t.api, apiServicesPath, url.Values{"limit": {"250"}}, func(a *apiService) error {
		if a.Spec.Service == nil { // the API server's own
			return nil
		}
		servers, err := t.serversOf(ctx, a)
		list = append(list, servers...)
		return err
	})
	return list, err
}

func (t *Task) serversOf(ctx context.Context, a *apiService) (list []aggregatedServer, _ error) {
	to := a.Spec.Service
	service, sets := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: to.Namespace, Name: to.Name}}, &discoveryv1.EndpointSliceList{}
	if err := t.api.Get(ctx, service); err != nil {
		return nil, ignoreNotFound(err)
	}
	i := slices.IndexFunc(service.Spec.Ports, func(p corev1.ServicePort) bool { return p.Port == to.Port })
	if err := t.api.List(ctx, sets, to.Namespace, discoveryv1.LabelServiceName+"="+to.Name); err != nil || i < 0 {
		return nil, err
	}
	for _, set := range sets.Items {
		j := slices.IndexFunc(set.Ports, func(p discoveryv1.EndpointPort) bool { return ptr.Deref(p.Name, "") == service.Spec.Ports[i].Name })
		for _, e := range set.Endpoints {
			if j < 0 || len(e.Addresses) == 0 || e.TargetRef == nil || e.TargetRef.Kind != "Pod" {
				continue
			}
			pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: to.Namespace, Name: e.TargetRef.Name}}
			if err := t.api.Get(ctx, pod); ignoreNotFound(err) != nil {
				return nil, err
			} else if err == nil && pod.DeletionTimestamp == nil {
				address := net.JoinHostPort(e.Addresses[0], fmt.Sprint(ptr.Deref(set.Ports[j].Port, 0)))
				list = append(list, aggregatedServer{pod, address, "/apis/" + a.Spec.Group + "/" + a.Spec.Version})
			}
		}
	}
	return list, nil
}

// awaitDelegatedTrust returns when aggregated API servers can read the new front-proxy-ca, and
// records that time.
func (t *Task) awaitDelegatedTrust(ctx context.Context, c change) error {
	servers, err := t.aggregatedServers(ctx)
	if err != nil || len(servers) == 0 || t.record.Data[delegatedField] != "" {
		return err
	}
	err = retry(ctx, startLimit, "the API servers have published the new front-proxy-ca", func(ctx context.Context) error {
		cm := delegatedTrust()
		err := t.api.Get(ctx, cm)
		if err != nil || slices.ContainsFunc(parseAnchors([]byte(cm.Data["requestheader-client-ca-file"])), c.Anchors[newKey].sameKey) {
			return err
		}
		return errors.New(kube.Title(cm) + " lacks it")
	})
	if err != nil {
		return err
	}
	return t.store().Update(ctx, t.record, func(r *rotation.Record) { r.Data[delegatedField] = t.timestamp() })
}

// unpreparedServers returns the aggregated API servers that began before the new front-proxy-ca
// was published, and cannot be shown to accept it.
func (t *Task) unpreparedServers(ctx context.Context) (list []Dependent, _ error) {
	c, ok := t.plan.find(FrontProxyCA)
	if !ok {
		return nil, nil
	}
	servers, err := t.aggregatedServers(ctx)
	servers = slices.DeleteFunc(servers, func(s aggregatedServer) bool { return !s.pod.CreationTimestamp.Time.Before(t.timeOf(delegatedField)) })
	if err != nil || len(servers) == 0 {
		return nil, err
	}
	login, err := t.credential(ctx, c, newKey, time.Hour)
	if err != nil {
		return nil, err
	}
	left := t.timeOf(delegatedField).Add(reloadLimit).Sub(t.Now())
	limit := min(max(left, proofLimit), reloadLimit)
	_ = retry(ctx, limit, "aggregated API servers accept the new front-proxy-ca", func(context.Context) error {
		servers = slices.DeleteFunc(servers, func(s aggregatedServer) bool {
			a, err := t.Ask(ctx, Question{Credential: login, Address: s.address, Path: s.path})
			return err == nil && a.Accepted
		})
		if len(servers) > 0 {
			return errors.New(kube.Title(servers[0].pod) + " does not")
		}
		return nil
	})
	for _, s := range servers {
		if d := restartPod(s.pod); !slices.Contains(list, d) {
			list = append(list, d)
		}
	}
	return list, context.Cause(ctx)
}
