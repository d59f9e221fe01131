package manifest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/structured-merge-diff/v7/fieldpath"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/report"
)

// LiveFormat is the --output of kubectl get and kubectl apply that ReadLive reads. kubectl prints one
// object alone, and several as a list.
const LiveFormat = "jsonpath=" + oneLive + "{range .items[*]}" + oneLive + "{end}"

const oneLive = `"{.apiVersion}" "{.kind}" [{.metadata}] `

// Live is the metadata of an object in a cluster.
type Live struct {
	APIVersion, Kind string
	metav1.ObjectMeta
}

// ReadLive reads what kubectl prints with LiveFormat and --show-managed-fields.
func ReadLive(output []byte) (list []Live, _ error) {
	for values := json.NewDecoder(bytes.NewReader(output)); values.More(); {
		var l Live
		var metadata [1]metav1.ObjectMeta
		if errors.Join(values.Decode(&l.APIVersion), values.Decode(&l.Kind), values.Decode(&metadata)) != nil {
			return nil, errors.New("kubectl's answer is not a list of objects")
		}
		l.ObjectMeta = metadata[0]
		if l.Name != "" { // a list has none
			list = append(list, l)
		}
	}
	return list, nil
}

func group(apiVersion string) string { return apiVersion[:strings.LastIndex(apiVersion, "/")+1] }

func find(list []Live, apiVersion, kind, namespace, name string) (Live, bool) {
	i := slices.IndexFunc(list, func(l Live) bool {
		return l.Name == name && l.Kind == kind && group(l.APIVersion) == group(apiVersion) && (l.Namespace == "" || l.Namespace == namespace)
	})
	if i < 0 {
		return Live{}, false
	}
	return list[i], true
}

// applied returns the hash of what hactl has last applied, "" if there is none.
func (l Live) applied() string { return cmp.Or(l.Labels[Annotation], l.Annotations[Annotation]) }

// isMarked reports whether that hash can be believed. Without the label, it may be one that kubectl has
// brought back.
func (l Live) isMarked() bool {
	restored := l.Labels[Annotation] == "" && strings.HasPrefix(l.Manager("metadata", "annotations", Annotation), "kubectl")
	return l.applied() != "" && !restored
}

// Difference is how the objects of a manifest differ from a cluster's.
type Difference struct {
	// Due are the objects to apply, in their order: those that are missing, and those that Edited has.
	Due []Object
	// Missing are not in the cluster. Edited are, but hactl has applied other content, or none.
	Missing, Edited []Object
	// Installed says that the cluster has one of the objects, apart from namespaces and definitions.
	Installed bool
	// Unmarked says that one of Edited lacks Annotation, so it may be someone else's.
	Unmarked bool
	// Releases are those of Helm that some of the objects have been a part of, as NAMESPACE/NAME.
	Releases []string
	// Overrides are what applying Edited takes from others. Compare does not set them.
	Overrides []Override
	// Unknown says why the cluster's objects could not be read. The other fields then mean nothing.
	Unknown error
}

// Compare ignores what others have changed in an object that has not been edited.
func Compare(objects []Object, live []Live) (d Difference) {
	for _, o := range objects {
		l, exists := find(live, o.APIVersion, o.Kind, o.Namespace, o.Name)
		d.Installed = d.Installed || exists && !o.IsFoundation()
		if release := l.Release(); release != "" && !slices.Contains(d.Releases, release) {
			d.Releases = append(d.Releases, release)
		}
		switch {
		case !exists:
			d.Due, d.Missing = append(d.Due, o), append(d.Missing, o)
		case o.Hash != "" && l.applied() != o.Hash:
			o.namespaced = l.Namespace != ""
			d.Due, d.Edited = append(d.Due, o), append(d.Edited, o)
			d.Unmarked = d.Unmarked || !l.isMarked()
		}
	}
	return d
}

// Override is a change of someone else's that a server-side apply undoes.
type Override struct {
	// Manager is the name under which the API server knows who has made it, such as "kubectl-edit".
	Manager string
	// Object is its kind and name, and Fields are paths in it.
	Object string
	Fields []string
	// Marked says that the object has Annotation.
	Marked bool
}

func (o Override) String() string {
	return textfile.Foreign(fmt.Sprintf("%s has set %s of %s", o.Manager, report.Names(o.Fields, 3), o.Object))
}

// Overrides returns the fields that managers other than the applier lose between two states of
// the same objects, as before and after the dry run of a forced apply.
func Overrides(before, after []Live, applier string) (list []Override) {
	for _, old := range before {
		next, applied := find(after, old.APIVersion, old.Kind, old.Namespace, old.Name)
		if !applied {
			continue
		}
		had, keeps := ownedFields(old), ownedFields(next)
		for _, manager := range slices.Sorted(maps.Keys(had)) {
			lost := had[manager].Difference(cmp.Or(keeps[manager], fieldpath.NewSet())).Leaves()
			if manager == applier || lost.Empty() {
				continue
			}
			o := Override{Manager: manager, Object: old.Title(), Marked: old.isMarked()}
			lost.Iterate(func(p fieldpath.Path) { o.Fields = append(o.Fields, describe(p)) })
			list = append(list, o)
		}
	}
	return list
}

// Manager returns who has last set a field of an object, "" if that is not known.
func (l Live) Manager(field ...string) string {
	var wanted fieldpath.Path
	for _, name := range field {
		wanted = append(wanted, fieldpath.PathElement{FieldName: &name})
	}
	owned := ownedFields(l)
	for _, manager := range slices.Sorted(maps.Keys(owned)) {
		if owned[manager].Has(wanted) {
			return manager
		}
	}
	return ""
}

// ownedFields returns the fields of each manager.
func ownedFields(l Live) map[string]*fieldpath.Set {
	owned := map[string]*fieldpath.Set{}
	for _, entry := range l.ManagedFields {
		set := fieldpath.NewSet()
		if entry.FieldsV1 == nil || set.FromJSON(entry.FieldsV1.GetRawReader()) != nil {
			continue
		}
		manager := entry.Manager
		if entry.Subresource == "scale" {
			manager += " scale"
		}
		owned[manager] = set.Union(cmp.Or(owned[manager], fieldpath.NewSet()))
	}
	return owned
}

// describe leaves out which element of a list a path goes through, because that is said with values.
func describe(p fieldpath.Path) (text string) {
	for _, element := range p {
		if element.FieldName != nil {
			text += "." + *element.FieldName
		} else {
			text += "[]"
		}
	}
	return strings.TrimPrefix(text, ".")
}
