package recreate

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"sync"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	appsv1 "k8s.io/api/apps/v1"
	autoscalingv1 "k8s.io/api/autoscaling/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	batchv1 "k8s.io/api/batch/v1"
	certificatesv1 "k8s.io/api/certificates/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	flowcontrolv1 "k8s.io/api/flowcontrol/v1"
	networkingv1 "k8s.io/api/networking/v1"
	nodev1 "k8s.io/api/node/v1"
	policyv1 "k8s.io/api/policy/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	resourcev1 "k8s.io/api/resource/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	cbor "k8s.io/apimachinery/pkg/runtime/serializer/cbor/direct"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
)

// How the encodings of k8s.io/apimachinery/pkg/runtime/serializer begin. All else is JSON.
const (
	protobufMagic = "k8s\x00"
	cborMagic     = "\xd9\xd9\xf7"
)

// stableTypes has the stable versions of the built-in kinds. An API server may store a kind in a beta version that it
// does not serve, so only an API server can tell how to print those.
var stableTypes = sync.OnceValue(func() *runtime.Scheme {
	s := runtime.NewScheme()
	groups := runtime.NewSchemeBuilder(
		admissionv1.AddToScheme, appsv1.AddToScheme, autoscalingv1.AddToScheme, autoscalingv2.AddToScheme, batchv1.AddToScheme,
		certificatesv1.AddToScheme, coordinationv1.AddToScheme, corev1.AddToScheme, discoveryv1.AddToScheme, flowcontrolv1.AddToScheme,
		networkingv1.AddToScheme, nodev1.AddToScheme, policyv1.AddToScheme, rbacv1.AddToScheme, resourcev1.AddToScheme,
		schedulingv1.AddToScheme, storagev1.AddToScheme)
	utilruntime.Must(groups.AddToScheme(s))
	return s
})

// errNoObject stands for the errors of decoders, which may quote a Secret.
var errNoObject = errors.New("the value is not in a format of Kubernetes")

// foreignError means that an object has a kind, a version or a field that stableTypes lack.
type foreignError struct {
	kind schema.GroupVersionKind
	// fields is nil if the whole kind or version is unknown.
	fields unknownFields
}

func (*foreignError) Error() string { return "this program's types do not cover the object" }

// decode reads a value in clear. With a *foreignError, it returns the known fields, or nil.
func decode(value []byte) (tree, error) {
	if data, isProtobuf := bytes.CutPrefix(value, []byte(protobufMagic)); isProtobuf {
		return decodeProtobuf(data)
	}
	if !bytes.HasPrefix(value, []byte(cborMagic)) {
		return decodeJSON(value)
	}
	var content tree
	if cbor.Unmarshal(value, &content) != nil || text(content, "kind") == "" {
		return nil, errNoObject
	}
	return content, nil
}

func decodeJSON(data []byte) (tree, error) {
	var content tree
	if utiljson.Unmarshal(data, &content) != nil || text(content, "kind") == "" {
		return nil, errNoObject
	}
	return content, nil
}

func decodeProtobuf(data []byte) (tree, error) {
	var envelope runtime.Unknown
	if envelope.Unmarshal(data) != nil || envelope.Kind == "" {
		return nil, errNoObject
	}
	kind := envelope.GroupVersionKind()
	typed, err := stableTypes().New(kind)
	message, isMessage := typed.(interface{ Unmarshal([]byte) error })
	if err != nil || !isMessage {
		return nil, &foreignError{kind: kind}
	}
	if message.Unmarshal(envelope.Raw) != nil {
		return nil, errNoObject
	}
	typed.GetObjectKind().SetGroupVersionKind(kind)
	data, err = json.Marshal(typed)
	if err != nil {
		return nil, errNoObject
	}
	content, err := decodeJSON(data)
	unknown := unknownFields{}
	unknown.collect("", envelope.Raw, reflect.TypeOf(typed))
	if err == nil && len(unknown) > 0 {
		err = &foreignError{kind: kind, fields: unknown}
	}
	return content, err
}

// groupOf returns the API group of a value in clear.
func groupOf(value []byte) (string, error) {
	content, err := decode(value)
	if foreign, is := errors.AsType[*foreignError](err); is {
		return foreign.kind.Group, nil
	}
	return schema.FromAPIVersionAndKind(text(content, "apiVersion"), "").Group, err
}
