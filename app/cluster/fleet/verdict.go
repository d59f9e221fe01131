package fleet

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/faults"
)

// verdict has the fields in which the results of node commands say why their exit code is not 0.
type verdict struct {
	Error    string           `json:"error"`
	Problem  string           `json:"problem"`
	Problems []faults.Finding `json:"problems"`
	Findings []faults.Finding `json:"findings"`
	Refusals []faults.Finding `json:"refusals"`
	Unnamed  []string         `json:"controlPlanesWithoutName"`
}

// causesIn returns what a result finds wrong, and its fixes.
func causesIn(result json.RawMessage) (causes []string, fixes []faults.Action) {
	var v verdict
	_ = json.Unmarshal(result, &v) // a field of another type stays empty
	causes = []string{v.Error, v.Problem}
	for _, f := range slices.Concat(v.Problems, v.Findings, v.Refusals) {
		causes = append(causes, strings.TrimSuffix(f.What+": "+f.Why, ": "))
		fixes = append(fixes, f.Fix...)
	}
	if len(v.Unnamed) > 0 {
		causes = append(causes, "the certificates of these control planes lack the endpoint's name: "+strings.Join(v.Unnamed, ", "))
	}
	return slices.DeleteFunc(causes, func(cause string) bool { return cause == "" }), fixes
}
