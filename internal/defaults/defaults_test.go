package defaults_test

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func TestDecide(t *testing.T) {
	for name, c := range map[string]struct {
		situation       defaults.Situation
		harmless, risky defaults.Verdict
	}{
		"New":       {defaults.Situation{Origin: defaults.New}, defaults.Apply, defaults.Apply},
		"Older":     {defaults.Situation{Origin: defaults.Own}, defaults.Apply, defaults.Advise},
		"Foreign":   {defaults.Situation{Origin: defaults.Foreign}, defaults.Advise, defaults.Advise},
		"Unknown":   {defaults.Situation{}, defaults.Leave, defaults.Leave},
		"Chosen":    {defaults.Situation{Origin: defaults.New, IsChosen: true}, defaults.Leave, defaults.Leave},
		"AsKubeadm": {defaults.Situation{Origin: defaults.New, AsKubeadm: true}, defaults.Leave, defaults.Leave},
		"Declined":  {defaults.Situation{Origin: defaults.Own, State: nodeinfo.DefaultDeclined}, defaults.Leave, defaults.Leave},
		"Stopped":   {defaults.Situation{Origin: defaults.Own, State: nodeinfo.DefaultStopped}, defaults.Leave, defaults.Leave},
		"Failed":    {defaults.Situation{Origin: defaults.Own, State: nodeinfo.DefaultFailed}, defaults.Apply, defaults.Advise},
	} {
		harmless, risky := defaults.Renewal.Decide(c.situation), defaults.Encryption.Decide(c.situation)
		if harmless != c.harmless || risky != c.risky {
			t.Errorf("%s: the verdicts are %d and %d, want %d and %d", name, harmless, risky, c.harmless, c.risky)
		}
	}
}

func TestOriginOf(t *testing.T) {
	const (
		created = `{"f:data": {".": {}, "f:ClusterConfiguration": {}}}`
		changed = `{"f:data": {"f:ClusterConfiguration": {}}}`
		emptied = `{"f:data": {}}`
	)
	type managers map[string]string
	for name, c := range map[string]struct {
		managers managers
		want     defaults.Origin
	}{
		"Own":                {managers{"hactl": changed}, defaults.Own},
		"UpgradedByKubeadm":  {managers{"kubeadm": changed}, defaults.Own},
		"EditedByHand":       {managers{"kubectl-edit": changed}, defaults.Own},
		"Kubeadm":            {managers{"kubeadm": created}, defaults.Foreign},
		"ChangedByHactl":     {managers{"kubeadm": emptied, "hactl": changed}, defaults.Foreign},
		"WithoutRecord":      {managers{}, defaults.Foreign},
		"OlderThanTheRecord": {managers{"before-first-apply": emptied, "hactl": changed}, defaults.Foreign},
	} {
		var fields []metav1.ManagedFieldsEntry
		for manager, owned := range c.managers {
			fields = append(fields, metav1.ManagedFieldsEntry{Manager: manager, FieldsV1: metav1.NewFieldsV1(owned)})
		}
		if got := defaults.OriginOf(fields); got != c.want {
			t.Errorf("%s: the origin is %q, want %q", name, got, c.want)
		}
	}
}
