package publish

import (
	"errors"
	"testing"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

// TestMoving: while a migration may have copied the data, the datastore in the configuration does not
// count, and the configuration itself stays.
func TestMoving(t *testing.T) {
	api := kubetest.NewMemory()
	if err := errors.Join(SetMoving(t.Context(), api, 0, true), api.Set(keptOwn.configMap([]byte("x")))); err != nil {
		t.Fatal(err)
	}
	for _, begun := range []bool{false, true, true, false} {
		if err := SetMoving(t.Context(), api, 0, begun); err != nil {
			t.Fatal(err)
		}
		var fault *faults.Fault
		if err := CheckMoving(t.Context(), api, 0); errors.As(err, &fault) != begun || !begun && err != nil {
			t.Errorf("begun is %t: %v", begun, err)
		}
	}
	if cm, err := keptOwn.read(t.Context(), api); err != nil || cm.Data[keptOwn.key] != "x" {
		t.Errorf("the configuration is %v, %v", cm, err)
	}
}
