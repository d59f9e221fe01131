package manifest

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"

	"sigs.k8s.io/structured-merge-diff/v7/fieldpath"
)

// IsSecret reports whether the object is one.
func (o Object) IsSecret() bool { return o.APIVersion == "v1" && o.Kind == "Secret" }

// AsStored returns the object with the fields under which the API server keeps it: a Secret has its stringData in data.
// Only then does a dry run show who has changed such a value. The rules of an aggregated ClusterRole are Kubernetes' own.
func (o Object) AsStored() Object {
	var aggregation fields
	if o.Kind == "ClusterRole" && json.Unmarshal(o.content["aggregationRule"], &aggregation) == nil && aggregation != nil {
		o.content = maps.Clone(o.content)
		delete(o.content, "rules")
	}
	var plain map[string]string
	if !o.IsSecret() || json.Unmarshal(o.content["stringData"], &plain) != nil {
		return o
	}
	o.content = maps.Clone(o.content)
	delete(o.content, "stringData")
	for key, value := range plain {
		o.content = o.content.with(quoted(base64.StdEncoding.EncodeToString([]byte(value))), "data", key)
	}
	return o
}

// Removed returns the fields of an object that others have removed, which leaves them without a manager. After is the
// result of the dry run of a forced apply. It returns none unless the applier has last applied this very content.
func Removed(o Object, before, after Live, applier string) (fields []string) {
	had := ownedFields(before)
	regained := ownedFields(after)[applier]
	if before.applied() != o.Hash || had[applier] == nil || regained == nil {
		return nil
	}
	for _, owned := range had {
		regained = regained.Difference(owned)
	}
	if o.content["stringData"] != nil { // nobody owns the values that the API server makes of it
		regained = regained.RecursiveDifference(fieldpath.NewSet(fieldpath.MakePathOrDie("data")))
	}
	regained.Leaves().Iterate(func(p fieldpath.Path) { fields = append(fields, describe(p)) })
	return fields
}

// Sums has a sum of the content of each object, without its status and the API server's bookkeeping.
type Sums map[Ref][sha256.Size]byte

// ReadSums reads what kubectl prints with --output json. It leaves out what it cannot read.
func ReadSums(output []byte) Sums {
	sums := Sums{}
	for documents := json.NewDecoder(bytes.NewReader(output)); documents.More(); {
		var document json.RawMessage
		if documents.Decode(&document) != nil {
			break
		}
		objects, _ := parseDocument(document, "")
		for _, o := range objects {
			var metadata fields
			_ = json.Unmarshal(o.content["metadata"], &metadata) // it has had the name
			delete(o.content, "status")
			o.content["metadata"] = fields{
				"labels": metadata["labels"], "annotations": metadata["annotations"],
				"finalizers": metadata["finalizers"], "ownerReferences": metadata["ownerReferences"],
			}.encode()
			sums[o.Ref().Identity()] = sha256.Sum256(o.content.encode())
		}
	}
	return sums
}

// Agree reports whether both have the object, with the same content.
func (s Sums) Agree(other Sums, l Live) bool {
	id := Ref{APIVersion: l.APIVersion, Kind: l.Kind, Namespace: l.Namespace, Name: l.Name}.Identity()
	sum, known := s[id]
	return known && sum == other[id]
}
