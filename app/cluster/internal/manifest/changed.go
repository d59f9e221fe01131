package manifest

import (
	"encoding/base64"
	"encoding/json"
	"maps"

	"sigs.k8s.io/structured-merge-diff/v7/fieldpath"
)

// AsStored returns the object with the fields under which the API server keeps it: a Secret has its stringData in data.
// Only then does a dry run show who has changed such a value.
func (o Object) AsStored() Object {
	var plain map[string]string
	if o.APIVersion != "v1" || o.Kind != "Secret" || json.Unmarshal(o.content["stringData"], &plain) != nil {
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
