package recreate

import (
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/encoding/protowire"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	cbor "k8s.io/apimachinery/pkg/runtime/serializer/cbor/direct"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/report"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func envelope(t *testing.T, apiVersion, kind string, raw []byte) []byte {
	t.Helper()
	data, err := (&runtime.Unknown{TypeMeta: runtime.TypeMeta{APIVersion: apiVersion, Kind: kind}, Raw: raw}).Marshal()
	check(t, err)
	return append([]byte(protobufMagic), data...)
}

type marshaler interface{ Marshal() ([]byte, error) }

// store encodes an object as an API server does: a built-in one in Protobuf, any other in JSON.
func store(t *testing.T, text string) []byte {
	t.Helper()
	data, err := yaml.YAMLToJSON([]byte(text))
	check(t, err)
	var meta runtime.TypeMeta
	check(t, json.Unmarshal(data, &meta))
	typed, err := stableTypes().New(schema.FromAPIVersionAndKind(meta.APIVersion, meta.Kind))
	if err != nil {
		return data
	}
	check(t, yaml.UnmarshalStrict(data, typed))
	raw, err := typed.(marshaler).Marshal()
	check(t, err)
	return envelope(t, meta.APIVersion, meta.Kind, raw)
}

// source has objects by their keys. It cannot decrypt the value "locked", and has no API server.
func source(t *testing.T, objects map[string]string) Source {
	s := Source{Prefix: "/registry/", Values: map[string][]byte{}}
	for key, text := range objects {
		s.Values[s.Prefix+key] = []byte(text)
		if strings.HasPrefix(text, "{") {
			s.Values[s.Prefix+key] = store(t, text)
		}
	}
	s.Decrypt = func(_ context.Context, _ string, value []byte) ([]byte, error) {
		if string(value) == "locked" {
			return nil, errors.New("no key")
		}
		return value, nil
	}
	s.Convert = func(context.Context, []*Encoded) error { return errors.New("no API server") }
	return s
}

func extract(t *testing.T, s Source, namespace string, words ...string) *Result {
	t.Helper()
	q, err := ParseQuery(namespace, words)
	check(t, err)
	r, err := Extract(t.Context(), s, q)
	check(t, err)
	return r
}

func documents(t *testing.T, r *Result) (list []tree) {
	t.Helper()
	for _, text := range strings.Split("\n"+r.YAML, "\n---\n")[1:] {
		var content tree
		check(t, yaml.UnmarshalStrict([]byte(text+"\n"), &content))
		list = append(list, content)
	}
	return list
}

func printed(t *testing.T, r *Result) string {
	var names []string
	for _, d := range documents(t, r) {
		names = append(names, text(d, "kind")+"/"+text(d, "metadata", "name"))
	}
	return strings.Join(names, " ")
}

// named returns the objects of a remark.
func named(list []Remark, r Remark) string {
	if i := slices.IndexFunc(list, func(other Remark) bool { return other.What == r.What }); i >= 0 {
		return strings.Join(list[i].Objects, ", ")
	}
	return "no such remark"
}

func equal(t *testing.T, want, got string) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}

func plainObject(apiVersion, kind, name, more string) string {
	return "{apiVersion: " + apiVersion + ", kind: " + kind + ", metadata: {name: " + name + "}, " + more + "}"
}

func ownedObject(apiVersion, kind, name, owner string) string {
	return plainObject(apiVersion, kind, name+", ownerReferences: [{"+owner+", name: o, uid: u, controller: true}]", "")
}

const widgets = `{apiVersion: apiextensions.k8s.io/v1beta1, kind: CustomResourceDefinition, metadata: {name: widgets.example.com},
  spec: {group: example.com, version: v1, names: {plural: widgets, singular: widget, kind: Widget, shortNames: [wd]},
    preserveUnknownFields: false, conversion: {strategy: None}, subresources: {status: {}},
    versions: [{name: v1, served: true, storage: true}, {name: v0, served: false, storage: false}],
    additionalPrinterColumns: [{name: Size, type: integer, JSONPath: .spec.size}],
    validation: {openAPIV3Schema: {type: object, properties: {status: {type: object}, spec: {type: object, properties: {
      size: {type: integer}, free: {type: object, x-kubernetes-preserve-unknown-fields: true},
      parts: {type: array, items: {type: object, properties: {name: {type: string}}}},
      byName: {type: object, additionalProperties: {type: object, properties: {name: {type: string}}}}}}}}}}}`

func shop(t *testing.T) Source {
	const byWidget = "apiVersion: example.com/v1, kind: Widget"
	const ofService = "endpointslice.kubernetes.io/managed-by: endpointslice-controller.k8s.io"
	return source(t, map[string]string{
		"namespaces/shop":                   plainObject("v1", "Namespace", "shop", ""),
		"namespaces/other":                  plainObject("v1", "Namespace", "other", ""),
		"configmaps/other/prices":           plainObject("v1", "ConfigMap", "prices", ""),
		"configmaps/shop/kube-root-ca.crt":  plainObject("v1", "ConfigMap", "kube-root-ca.crt", ""),
		"configmaps/shop/going":             plainObject("v1", "ConfigMap", `going, deletionTimestamp: "2030-01-01T00:00:00Z"`, ""),
		"serviceaccounts/shop/default":      plainObject("v1", "ServiceAccount", "default", "imagePullSecrets: [{name: pull}]"),
		"serviceaccounts/shop/web":          plainObject("v1", "ServiceAccount", "web", ""),
		"secrets/shop/generated":            ownedObject("v1", "Secret", "generated", byWidget),
		"resourcequotas/shop/quota":         plainObject("v1", "ResourceQuota", "quota", ""),
		"deployments/shop/web":              plainObject("apps/v1", "Deployment", "web", ""),
		"deployments/shop/operated":         ownedObject("apps/v1", "Deployment", "operated", byWidget),
		"replicasets/shop/web-1":            ownedObject("apps/v1", "ReplicaSet", "web-1", "apiVersion: apps/v1, kind: Deployment"),
		"pods/shop/web-1-a":                 ownedObject("v1", "Pod", "web-1-a", "apiVersion: apps/v1, kind: ReplicaSet"),
		"pods/shop/done":                    plainObject("v1", "Pod", "done", "status: {phase: Succeeded}"),
		"pods/shop/bare":                    plainObject("v1", "Pod", "bare", "status: {phase: Running}"),
		"persistentvolumeclaims/shop/a-tmp": ownedObject("v1", "PersistentVolumeClaim", "a-tmp", "apiVersion: v1, kind: Pod"),
		"jobs/shop/migrate": plainObject("batch/v1", "Job", "migrate",
			`status: {conditions: [{type: Complete, status: "True"}]}`),
		"services/specs/shop/web":     plainObject("v1", "Service", "web", "spec: {selector: {app: web}}"),
		"services/endpoints/shop/web": plainObject("v1", "Endpoints", "web", ""),
		"services/specs/shop/db":      plainObject("v1", "Service", "db", ""),
		"services/endpoints/shop/db":  plainObject("v1", "Endpoints", "db", ""),
		"endpointslices/shop/web-a":   plainObject("discovery.k8s.io/v1", "EndpointSlice", "web-a, labels: {"+ofService+"}", ""),
		"endpointslices/shop/by-hand": ownedObject("discovery.k8s.io/v1", "EndpointSlice", "by-hand",
			"apiVersion: v1, kind: Service"),
		"networkpolicies/shop/deny":    plainObject("networking.k8s.io/v1", "NetworkPolicy", "deny", ""),
		"events/shop/a":                "locked",
		"leases/shop/leader":           plainObject("coordination.k8s.io/v1", "Lease", "leader", ""),
		"example.com/widgets/shop/one": plainObject("example.com/v1", "Widget", "one", ""),
		"clusterroles/system:auditor":  plainObject("rbac.authorization.k8s.io/v1", "ClusterRole", `"system:auditor"`, ""),
		"masterleases/10.0.0.1":        "not an object",
		"health":                       "not an object",

		definitions + "/widgets.example.com": widgets,
	})
}

func TestNamespaceComesBackInOrder(t *testing.T) {
	r := extract(t, shop(t), "shop")
	equal(t, "Namespace/shop ServiceAccount/web NetworkPolicy/deny Service/db Service/web Secret/generated "+
		"EndpointSlice/by-hand Endpoints/db Pod/bare Deployment/web Widget/one ResourceQuota/quota", printed(t, r))
	equal(t, "jobs/migrate in shop", named(r.Notes, finishedJobs))
	equal(t, "deployments/operated in shop", named(r.Notes, leftToOperators))
	equal(t, "configmaps/going in shop", named(r.Notes, beingDeleted))
	equal(t, "serviceaccounts/default in shop", named(r.Notes, changedAccounts))
	equal(t, "customresourcedefinitions/widgets.example.com", named(r.Notes, neededDefinitions))
	if len(r.Problems) > 0 || r.Missing || r.Objects != 12 {
		t.Errorf("%d objects, missing: %t, problems: %+v", r.Objects, r.Missing, r.Problems)
	}
}

func TestSelectors(t *testing.T) {
	for _, c := range []struct {
		reason, namespace, words, want string
		missing                        bool
	}{
		{reason: "kubectl's spellings", namespace: "shop", words: "Deployment.apps/web netpol,wd",
			want: "NetworkPolicy/deny Deployment/web Widget/one"},
		{reason: "a name overrules each omission", namespace: "shop", words: "job/migrate sa/default",
			want: "ServiceAccount/default Job/migrate"},
		{reason: "a kind overrules only its own omission", namespace: "shop", words: "leases pods", want: "Lease/leader Pod/bare"},
		{reason: "no namespace", words: "clusterrole/system:auditor", want: "ClusterRole/system:auditor"},
		{reason: "all namespaces", words: "configmaps", want: "ConfigMap/prices"},
		{reason: "a definition comes first", words: "widgets.example.com crd",
			want: "CustomResourceDefinition/widgets.example.com Widget/one"},
		{reason: "only this Namespace", namespace: "shop", words: "ns", want: "Namespace/shop"},
		{reason: "one of two is missing", namespace: "shop", words: "svc/web cm/prices", want: "Service/web", missing: true},
		{reason: "another group", namespace: "shop", words: "deployments.example.com", missing: true},
		{reason: "an unknown namespace", namespace: "shops", missing: true},
		{reason: "all is left out", namespace: "shop", words: "replicasets", missing: true},
	} {
		r := extract(t, shop(t), c.namespace, strings.Fields(c.words)...)
		if got := printed(t, r); got != c.want || r.Missing != c.missing || len(r.Problems) > 0 != c.missing {
			t.Errorf("%s: got %q, want %q; missing: %t, problems: %+v", c.reason, got, c.want, r.Missing, r.Problems)
		}
	}
}

func TestBadQueries(t *testing.T) {
	for _, words := range [][]string{{"a/b", "pods"}, {"", "--all"}, {"", "pods/"}, {"", "/a"}, {"", "pods,"}, {"",
		"pods/a/b"}, {"", "a b"}} {
		if _, err := ParseQuery(words[0], words[1:]); err == nil {
			t.Errorf("%q is accepted", words)
		}
	}
}

func TestWhatServersSetIsRemoved(t *testing.T) {
	const (
		service = "{apiVersion: v1, kind: Service, "
		claim   = "{apiVersion: v1, kind: PersistentVolumeClaim, "
		volume  = "{apiVersion: v1, kind: PersistentVolume, " +
			"metadata: {name: v, annotations: {pv.kubernetes.io/provisioned-by: csi}}, spec: "
		job    = "{apiVersion: batch/v1, kind: Job, metadata: {name: a}, spec: "
		widget = "kind: Widget, metadata: {name: a}, "
	)
	for _, c := range []struct{ reason, directory, stored, want string }{
		{"metadata", configMaps,
			`{apiVersion: v1, kind: ConfigMap, metadata: {name: a, uid: u, generation: 2, creationTimestamp: "2030-01-01T00:00:00Z",
				finalizers: [orphan, example.com/own], ownerReferences: [{uid: stale}], managedFields: [{manager: m}]}}`,
			`{apiVersion: v1, kind: ConfigMap, metadata: {name: a, finalizers: [example.com/own]}}`},
		{"allocated addresses", services,
			service + `metadata: {name: a}, spec: {clusterIP: 10.96.0.9, clusterIPs: [10.96.0.9], healthCheckNodePort: 30001,
				ports: [{port: 80, targetPort: 80, nodePort: 30002}]}}`,
			service + `metadata: {name: a}, spec: {ports: [{port: 80, targetPort: 80}]}}`},
		{"chosen addresses", services,
			service + `metadata: {name: a, managedFields: [{fieldsV1: {"f:spec": {"f:clusterIP": {},
				"f:ports": {'k:{"port":80,"protocol":"TCP"}': {"f:nodePort": {}}}}}}]},
				spec: {clusterIP: 10.96.0.9, ports: [{port: 80, protocol: TCP, targetPort: 80, nodePort: 30080}]}}`,
			service + `metadata: {name: a}, spec: {clusterIP: 10.96.0.9, ports: [{port: 80, protocol: TCP, targetPort: 80,
				nodePort: 30080}]}}`},
		{"headless", services, service + `metadata: {name: a}, spec: {clusterIP: None}}`, service + `metadata: {name: a},
				spec: {clusterIP: None}}`},
		{"a generated selector", jobs,
			job + `{selector: {matchLabels: {controller-uid: u}}, template: {metadata: {labels: {app: a, controller-uid: u,
				job-name: a}}}}}`,
			job + `{template: {metadata: {labels: {app: a}}, spec: {containers: null}}}}`},
		{"a manual selector", jobs,
			job + `{manualSelector: true, selector: {matchLabels: {job-name: b}}, template: {metadata: {labels: {job-name: b}}}}}`,
			job + `{manualSelector: true, selector: {matchLabels: {job-name: b}}, template: {metadata: {labels: {job-name: b}},
				spec: {containers: null}}}}`},
		{"a scheduled pod", pods,
			`{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {nodeName: w, priority: 0, ephemeralContainers: [{name: debug}],
				volumes: [{name: kube-api-access-x}], containers: [{name: c, volumeMounts: [{name: kube-api-access-x}]}]}}`,
			`{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: c, resources: {}}]}}`},
		{"a token", secrets,
			`{apiVersion: v1, kind: Secret, type: kubernetes.io/service-account-token, data: {token: YQ==},
				metadata: {name: a, annotations: {kubernetes.io/service-account.name: web, kubernetes.io/service-account.uid: u}}}`,
			`{apiVersion: v1, kind: Secret, type: kubernetes.io/service-account-token,
				metadata: {name: a, annotations: {kubernetes.io/service-account.name: web}}}`},
		{"a volume that was deleted with its claim", claims,
			claim + `metadata: {name: a, annotations: {pv.kubernetes.io/bind-completed: "yes"}}, spec: {volumeName: deleted}}`,
			claim + `metadata: {name: a}, spec: {resources: {}}}`},
		{"a retained volume", claims,
			claim + `metadata: {name: a}, spec: {volumeName: retained}}`, claim + `metadata: {name: a},
				spec: {volumeName: retained, resources: {}}}`},
		{"a bound volume", volumes, volume + `{claimRef: {name: c, namespace: shop, uid: u}}}`, volume + `{claimRef: {name: c,
				namespace: shop}}}`},
		{"an old version, lost fields and a status", "example.com/widgets",
			`{apiVersion: example.com/v0, ` + widget + `status: {}, lost: 1,
				spec: {size: 3, lost: 1, free: {any: 1}, parts: [{name: p, lost: 1}], byName: {p: {name: p, lost: 1}}}}`,
			`{apiVersion: example.com/v1, ` + widget + `spec: {size: 3, free: {any: 1}, parts: [{name: p}], byName: {p: {name: p}}}}`},
	} {
		at := Location{Directory: c.directory, Namespace: "shop", Name: "a"}
		r := extract(t, source(t, map[string]string{
			at.Key():                             c.stored,
			volumes + "/deleted":                 volume + "{persistentVolumeReclaimPolicy: Delete}}",
			volumes + "/retained":                volume + "{persistentVolumeReclaimPolicy: Retain}}",
			definitions + "/widgets.example.com": widgets,
		}), "shop")
		var want tree
		check(t, yaml.Unmarshal([]byte(c.want), &want))
		if diff := cmp.Diff([]tree{want}, documents(t, r)); diff != "" {
			t.Errorf("%s: -want +got\n%s", c.reason, diff)
		}
	}
}

func TestDefinitionIsPrintedAsV1(t *testing.T) {
	crd := documents(t, extract(t, shop(t), "", "crd"))[0]
	equal(t, "apiextensions.k8s.io/v1", text(crd, "apiVersion"))
	if spec := branch(crd, "spec"); len(spec) != 4 {
		t.Errorf("the spec should have only group, names, conversion and versions: %v", spec)
	}
	for _, version := range branches(crd, "spec", "versions") {
		equal(t, "object", text(version, "schema", "openAPIV3Schema", "type"))
		equal(t, ".spec.size", text(branches(version, "additionalPrinterColumns")[0], "jsonPath"))
	}
}

func TestStatusWithoutSubresourceIsData(t *testing.T) {
	value, err := cbor.Marshal(tree{"apiVersion": "example.com/v1", "kind": "Widget", "status": tree{}})
	check(t, err)
	s := source(t, map[string]string{definitions + "/widgets.example.com": strings.Replace(widgets, "subresources: {status: {}},", "", 1)})
	s.Values["/registry/example.com/widgets/a"] = append([]byte(cborMagic), value...)
	equal(t, "---\napiVersion: example.com/v1\nkind: Widget\nstatus: {}\n", extract(t, s, "", "widgets").YAML)
}

func TestWhatCannotBeReadIsNamed(t *testing.T) {
	r := extract(t, source(t, map[string]string{
		"namespaces/shop":                    plainObject("v1", "Namespace", `shop, deletionTimestamp: "2030-01-01T00:00:00Z"`, ""),
		"secrets/shop/a":                     "locked",
		"secrets/shop/b\x1b[2J\nnote: fine":  "password",
		"example.com/gadgets/shop/c":         plainObject("example.com/v1", "Gadget", "c", ""),
		"example.com/widgets/shop/d":         plainObject("example.com/v0", "Widget", "d", ""),
		definitions + "/widgets.example.com": strings.Replace(widgets, "None", "Webhook", 1),
	}), "shop")
	equal(t, "Namespace/shop", printed(t, r))
	equal(t, "namespaces/shop", named(r.Problems, terminating))
	equal(t, "secrets/a in shop", named(r.Problems, undecryptable(errNoObject)))
	equal(t, `"secrets/b\x1b[2J\nnote: fine in shop"`, named(r.Problems, unreadable))
	equal(t, "gadgets.example.com/c in shop", named(r.Problems, undefined))
	equal(t, "widgets.example.com/d in shop", named(r.Problems, unserved))
	var shown strings.Builder
	r.Print(report.To(&shown))
	if strings.Contains(shown.String(), "password") || !strings.Contains(shown.String(), "volumes have not gone back") {
		t.Errorf("the remarks are:\n%s", &shown)
	}
}

func wrap(number protowire.Number, content []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), content)
}

func TestLaterVersionsNeedAnAPIServer(t *testing.T) {
	const metadata, spec, status, containers, later = 1, 2, 3, 2, 999
	pod := func(name string, more []byte) []byte {
		return envelope(t, "v1", "Pod", append(wrap(metadata, wrap(1, []byte(name))), more...))
	}
	s := source(t, nil)
	s.Values["/registry/pods/shop/in-spec"] = pod("in-spec", wrap(spec, wrap(containers, wrap(later, []byte("x")))))
	s.Values["/registry/pods/shop/in-status"] = pod("in-status", wrap(status, wrap(later, nil)))
	s.Values["/registry/pods/shop/ended"] = pod("ended",
		append(wrap(spec, wrap(later, nil)), wrap(status, wrap(1, []byte(corev1.PodFailed)))...))
	s.Values["/registry/novelties/shop/new"] = envelope(t, "later.k8s.io/v1", "Novelty", nil)

	r := extract(t, s, "shop")
	equal(t, "Pod/in-status", printed(t, r))
	equal(t, "novelties/new in shop, pods/in-spec in shop", named(r.Problems, incomplete(nil)))

	knowsField := true
	s.Convert = func(_ context.Context, list []*Encoded) error {
		for _, e := range list {
			e.Protobuf = pod(e.Name, nil)
			if knowsField {
				e.Protobuf = e.Value
			}
			e.JSON = []byte(`{"kind":"Converted","metadata":{"name":"` + e.Group + e.Name + `","uid":"stale"}}`)
		}
		return errors.New("counts only for objects without JSON")
	}
	r = extract(t, s, "shop")
	equal(t, "Converted/later.k8s.ionew Converted/in-spec Pod/in-status", printed(t, r))
	if len(r.Problems) > 0 || strings.Contains(r.YAML, "stale") {
		t.Errorf("problems: %+v\n%s", r.Problems, r.YAML)
	}

	knowsField = false
	s.Values["/registry/pods/shop/removed"] = pod("removed", wrap(spec, wrap(later, nil)))
	equal(t, "pods/in-spec in shop", named(extract(t, s, "shop").Problems, incomplete(nil)))
}

// fill gives each field a value.
func fill(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem())
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	case reflect.Map:
		value := reflect.New(v.Type().Elem()).Elem()
		fill(value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.Zero(v.Type().Key()), value)
	case reflect.Struct:
		for f, value := range v.Fields() {
			if f.IsExported() {
				fill(value)
			}
		}
	}
}

// The struct tags, from which the fields are known, are not what generates the encoders.
func TestEachKnownFieldIsRecognized(t *testing.T) {
	for kind, goType := range stableTypes().AllKnownTypes() {
		if _, isStored := goType.FieldByName("ObjectMeta"); !isStored {
			continue
		}
		object := reflect.New(goType)
		fill(object.Elem())
		raw, err := object.Interface().(marshaler).Marshal()
		check(t, err)
		unknown := unknownFields{}
		unknown.collect("", raw, goType)
		if len(unknown) > 0 {
			t.Errorf("these fields of %s count as unknown: %v", kind, unknown)
		}
	}
}

func FuzzYAML(f *testing.F) {
	for _, s := range []string{
		"", "yes", "On", "null", "~", "<<", "=", "1e3", "0o7", "1:30", "2030-01-01", "a: b", "a #b", "a ", "- a", "a\n",
		"a\n\n", " a\nb", "\na",
		"a\n---\nb", "a \nb", "a\n b\n", "a\tb\n", "a\r\nb", "\x1b[2J", "a\u202eb", "a\u0085b", "\ufeffa", "a\u00a0\n", "\x7f",
		`a\U0000202E`, "é😀",
		strings.Repeat("long key ", 200),
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		s = strings.ToValidUTF8(s, "")
		want := tree{"list": []any{s, tree{s: s}, int64(1<<62 + 1), 1e21, 0.5, nil, true}, "kind": "K"}
		document, err := encodeYAML(want)
		check(t, err)
		data, err := yaml.YAMLToJSON(document)
		check(t, err)
		got, err := decodeJSON(data)
		check(t, err)
		isUnsafe := strings.ContainsFunc(string(document), isHidden) || strings.Contains(string(document), "\n---")
		if diff := cmp.Diff(want, got); diff != "" || isUnsafe {
			t.Errorf("%q: -want +got\n%s", document, diff)
		}
	})
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(protobufMagic + "\n\x09\n\x02v1\x12\x03Pod\x12\x02\x12\x00"))
	f.Add([]byte(`{"kind":"K","metadata":{"finalizers":1},"spec":{"ports":[1],"versions":[null]}}`))
	f.Fuzz(func(t *testing.T, value []byte) {
		s := source(t, nil)
		for _, directory := range append(slices.Clone(creationOrder), "example.com/widgets") {
			s.Values["/registry/"+directory+"/widgets.example.com"] = value
		}
		if r := extract(t, s, ""); r.Objects == 0 && len(r.Problems) == 0 {
			t.Error("neither objects nor problems")
		}
	})
}

// The controller of a tenant adopts namespaces, but does not make them again.
func TestOwnedNamespaceComesBack(t *testing.T) {
	s := source(t, map[string]string{
		"namespaces/shop":        ownedObject("v1", "Namespace", "shop", "apiVersion: example.com/v1, kind: Tenant"),
		"configmaps/shop/prices": plainObject("v1", "ConfigMap", "prices", ""),
	})
	equal(t, "Namespace/shop ConfigMap/prices", printed(t, extract(t, s, "shop")))
}
