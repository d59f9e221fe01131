package config

import (
	"testing"

	"github.com/hactl/hactl/internal/testing/goldentest"
	"github.com/hactl/hactl/internal/testing/schematest"
)

// The results whose types are private. Package cmd has the list of all results.
func TestSchemaOfResults(t *testing.T) {
	for name, s := range map[string]*schematest.Schema{
		"config-images":   schematest.Output[images](),
		"config-migrate":  schematest.Output[migrated](),
		"config-validate": schematest.Output[validated](),
		"config-view":     schematest.Output[settingList](),
	} {
		goldentest.Check(t, "../../../docs/schemas/results/"+name+".json", schematest.Encode(t, "hactl result: "+name, s))
	}
}
