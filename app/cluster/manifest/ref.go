package manifest

import (
	"path"
	"slices"
	"strings"
)

// Ref names an object of a manifest.
type Ref struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	// Namespace is set even if the kind has none, as in Object.
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
}

// Ref returns the name of the object.
func (o Object) Ref() Ref {
	return Ref{APIVersion: o.APIVersion, Kind: o.Kind, Namespace: o.Namespace, Name: o.Name}
}

// Identity returns a value that is the same for all versions of the object's API.
func (r Ref) Identity() Ref {
	r.APIVersion = group(r.APIVersion)
	return r
}

// Object returns an object with only the name, which is enough for kubectl get.
func (r Ref) Object() Object {
	content := fields{"apiVersion": quoted(r.APIVersion), "kind": quoted(r.Kind)}
	content = content.with(quoted(r.Name), "metadata", "name").with(quoted(r.Namespace), "metadata", "namespace")
	return Object{APIVersion: r.APIVersion, Kind: r.Kind, Namespace: r.Namespace, Name: r.Name, content: content}
}

// In returns the object among those that a cluster has.
func (r Ref) In(list []Live) (Live, bool) {
	return find(list, r.APIVersion, r.Kind, r.Namespace, r.Name)
}

// Title returns the kind, the namespace if there is one, and the name.
func (l Live) Title() string { return l.Kind + " " + path.Join(l.Namespace, l.Name) }

// Arguments returns the words with which kubectl finds the object.
func (l Live) Arguments() []string {
	resource := strings.TrimSuffix(strings.ToLower(l.Kind)+"."+strings.TrimSuffix(group(l.APIVersion), "/"), ".")
	if l.Namespace == "" {
		return []string{resource + "/" + l.Name}
	}
	return []string{resource + "/" + l.Name, "--namespace", l.Namespace}
}

// IsNamespace reports whether the object is one.
func (l Live) IsNamespace() bool { return l.APIVersion == "v1" && l.Kind == "Namespace" }

// Holds reports whether this is the namespace of an object, or the definition of its kind. A definition's name has
// only the plural, which is taken to differ from the kind as English plurals do.
func (l Live) Holds(o Object) bool {
	if l.IsNamespace() {
		return o.Namespace == l.Name
	}
	plural, ownGroup, _ := strings.Cut(l.Name, ".")
	kind := strings.ToLower(o.Kind)
	plurals := []string{kind, kind + "s", kind + "es", strings.TrimSuffix(kind, "y") + "ies"}
	return l.Kind == "CustomResourceDefinition" && group(o.APIVersion) == ownGroup+"/" && slices.Contains(plurals, plural)
}

// IsApplied reports whether hactl has applied the object.
func (l Live) IsApplied() bool { return l.applied() != "" }

// Release returns NAMESPACE/NAME of the Helm release that the object belongs to, or "".
func (l Live) Release() string {
	return path.Join(l.Annotations["meta.helm.sh/release-namespace"], l.Annotations["meta.helm.sh/release-name"])
}

// OtherManagers returns who has set fields of the object besides the applier, apart from its status and its scale.
func (l Live) OtherManagers(applier string) (managers []string) {
	for _, entry := range l.ManagedFields {
		if entry.Manager != applier && entry.Subresource == "" {
			managers = append(managers, entry.Manager)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(managers)))
}
