package fleet

import (
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/faults"
)

func TestVerdictIgnoresFieldsOfOtherTypes(t *testing.T) {
	causes, fixes := causesIn([]byte(`{"problems":["text"],"findings":[{"what":"odd","fix":"text"}],` +
		`"refusals":[{"what":"full","fix":["df"],"actions":[{"command":"df"}]}]}`))
	if !slices.Equal(causes, []string{"odd", "full"}) {
		t.Errorf("got the causes %q", causes)
	}
	if !slices.Equal(fixes, faults.Offer(faults.Here.Run("", "df"))) {
		t.Errorf("got the fixes %q", fixes)
	}
}
