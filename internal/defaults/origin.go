package defaults

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/structured-merge-diff/v7/fieldpath"
)

// Origin says who has created a cluster. It is "" if that is not known.
type Origin string

// The origins.
const (
	// New is a cluster that this run creates.
	New Origin = "new"
	// Own is a cluster that hactl has created.
	Own Origin = "hactl"
	// Foreign is a cluster that another tool has created.
	Foreign Origin = "other"
)

// OriginOf reads the API server's record of who has set the fields of ConfigMap kube-system/kubeadm-config. The tool
// that has created it stays the manager of its map of data, whoever changes the entries later. hactl applies only
// the entries, so the map of its own clusters has no manager. A ConfigMap without any record is older than hactl.
func OriginOf(fields []metav1.ManagedFieldsEntry) Origin {
	if len(fields) == 0 {
		return Foreign
	}
	for _, entry := range fields {
		if entry.Manager == "hactl" || entry.FieldsV1 == nil {
			continue
		}
		owned := fieldpath.NewSet()
		if owned.FromJSON(entry.FieldsV1.GetRawReader()) == nil && owned.Has(fieldpath.MakePathOrDie("data")) {
			return Foreign
		}
	}
	return Own
}
