package kube

import (
	"fmt"
	"net/url"
	"path"
	"reflect"
	"slices"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	certificatesv1 "k8s.io/api/certificates/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// kind is one row of the table of kinds, which replaces discovery.
type kind struct {
	schema.GroupVersionKind
	resource string
	scope    scope
	object   Object // empty, as is list
	list     runtime.Object
}

type scope bool

const (
	cluster    scope = false
	namespaced scope = true
)

// table lists the kinds that hactl reads or writes.
var table = []kind{
	row(corev1.SchemeGroupVersion, namespaced, &corev1.ConfigMap{}, &corev1.ConfigMapList{}),
	row(corev1.SchemeGroupVersion, namespaced, &corev1.Secret{}, &corev1.SecretList{}),
	row(corev1.SchemeGroupVersion, cluster, &corev1.Node{}, &corev1.NodeList{}),
	row(corev1.SchemeGroupVersion, namespaced, &corev1.Pod{}, &corev1.PodList{}),
	row(corev1.SchemeGroupVersion, namespaced, &corev1.Service{}, &corev1.ServiceList{}),
	row(corev1.SchemeGroupVersion, namespaced, &corev1.ServiceAccount{}, &corev1.ServiceAccountList{}),
	row(corev1.SchemeGroupVersion, cluster, &corev1.Namespace{}, &corev1.NamespaceList{}),
	row(corev1.SchemeGroupVersion, namespaced, &corev1.Event{}, &corev1.EventList{}),
	row(appsv1.SchemeGroupVersion, namespaced, &appsv1.Deployment{}, &appsv1.DeploymentList{}),
	row(appsv1.SchemeGroupVersion, namespaced, &appsv1.DaemonSet{}, &appsv1.DaemonSetList{}),
	row(appsv1.SchemeGroupVersion, namespaced, &appsv1.ReplicaSet{}, &appsv1.ReplicaSetList{}),
	row(batchv1.SchemeGroupVersion, namespaced, &batchv1.Job{}, &batchv1.JobList{}),
	row(rbacv1.SchemeGroupVersion, namespaced, &rbacv1.Role{}, &rbacv1.RoleList{}),
	row(rbacv1.SchemeGroupVersion, namespaced, &rbacv1.RoleBinding{}, &rbacv1.RoleBindingList{}),
	row(rbacv1.SchemeGroupVersion, cluster, &rbacv1.ClusterRole{}, &rbacv1.ClusterRoleList{}),
	row(rbacv1.SchemeGroupVersion, cluster, &rbacv1.ClusterRoleBinding{}, &rbacv1.ClusterRoleBindingList{}),
	row(certificatesv1.SchemeGroupVersion, cluster, &certificatesv1.CertificateSigningRequest{}, &certificatesv1.CertificateSigningRequestList{}),
	row(coordinationv1.SchemeGroupVersion, namespaced, &coordinationv1.Lease{}, &coordinationv1.LeaseList{}),
	row(discoveryv1.SchemeGroupVersion, namespaced, &discoveryv1.EndpointSlice{}, &discoveryv1.EndpointSliceList{}),
	row(networkingv1.SchemeGroupVersion, cluster, &networkingv1.IPAddress{}, &networkingv1.IPAddressList{}),
	row(networkingv1.SchemeGroupVersion, namespaced, &networkingv1.NetworkPolicy{}, &networkingv1.NetworkPolicyList{}),
	row(admissionv1.SchemeGroupVersion, cluster, &admissionv1.ValidatingAdmissionPolicy{}, &admissionv1.ValidatingAdmissionPolicyList{}),
	row(admissionv1.SchemeGroupVersion, cluster, &admissionv1.ValidatingAdmissionPolicyBinding{}, &admissionv1.ValidatingAdmissionPolicyBindingList{}),
}

// row returns a row of the table. The name of the resource is the kind in lower
// case and in the plural.
func row(gv schema.GroupVersion, s scope, object Object, list runtime.Object) kind {
	gvk := gv.WithKind(reflect.TypeOf(object).Elem().Name())
	plural, _ := meta.UnsafeGuessKindToResource(gvk)
	return kind{gvk, plural.Resource, s, object, list}
}

func kindOf(obj Object) (kind, error) {
	return find(obj, func(k kind) runtime.Object { return k.object })
}

func kindOfList(list runtime.Object) (kind, error) {
	if _, ok := list.(*NodeMetaList); ok {
		list = &corev1.NodeList{}
	}
	return find(list, func(k kind) runtime.Object { return k.list })
}

func find(obj runtime.Object, column func(kind) runtime.Object) (kind, error) {
	i := slices.IndexFunc(table, func(k kind) bool { return reflect.TypeOf(column(k)) == reflect.TypeOf(obj) })
	if i < 0 {
		return kind{}, fmt.Errorf("%T is not in the table of kinds of internal/port/kube", obj)
	}
	return table[i], nil
}

// empty returns a new object of the kind with obj's name and namespace.
func (k kind) empty(obj Object) Object {
	empty := k.object.DeepCopyObject().(Object)
	empty.SetName(obj.GetName())
	empty.SetNamespace(obj.GetNamespace())
	return empty
}

// kindOfNamed returns obj's kind. It returns an error unless obj has a name, and
// a namespace if its kind is namespaced.
func kindOfNamed(obj Object) (kind, error) {
	k, err := kindOf(obj)
	switch {
	case err != nil:
	case obj.GetName() == "":
		err = apierrors.NewBadRequest(k.Kind + " without a name")
	case k.scope == namespaced && obj.GetNamespace() == "":
		err = apierrors.NewBadRequest(fmt.Sprintf("%s %s without a namespace", k.Kind, obj.GetName()))
	case k.scope == cluster && obj.GetNamespace() != "":
		err = apierrors.NewBadRequest(fmt.Sprintf("%s %s with a namespace", k.Kind, obj.GetName()))
	}
	return k, err
}

func (k kind) groupResource() schema.GroupResource {
	return schema.GroupResource{Group: k.Group, Resource: k.resource}
}

// approvalOf returns the path, below that of the object, which Update writes: a request
// has its conditions in a subresource.
func approvalOf(obj Object) string {
	if _, ok := obj.(*certificatesv1.CertificateSigningRequest); ok {
		return "/approval"
	}
	return ""
}

func (k kind) pathOf(obj Object) string { return k.path(obj.GetNamespace(), obj.GetName()) }

// path returns the path of the collection, or of the object if name is set.
func (k kind) path(namespace, name string) string {
	p := "/apis/" + k.Group
	if k.Group == "" {
		p = "/api"
	}
	p += "/" + k.Version
	if namespace != "" {
		p = path.Join(p, "namespaces", url.PathEscape(namespace))
	}
	return path.Join(p, k.resource, url.PathEscape(name))
}
