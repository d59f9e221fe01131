package options

import (
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strconv"
	"testing"
)

func TestTheTableHasEveryPair(t *testing.T) {
	rows, err := Rows()
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range rows {
		if !row.isValid() {
			t.Errorf("no cluster is like this: %s", row)
		}
	}
	if lacking := uncovered(rows); len(lacking) > 0 {
		t.Errorf("no row has %q; add these rows to table.txt: %q", lacking, complete(rows)[len(rows):])
	}
}

func TestCompleteCoversWhatARemovedRowHad(t *testing.T) {
	rows, err := Rows()
	if err != nil {
		t.Fatal(err)
	}
	if fewer := rows[1:]; len(uncovered(fewer)) == 0 || len(uncovered(complete(fewer))) > 0 {
		t.Errorf("without the first row, %q are missing; afterwards %q", uncovered(fewer), uncovered(complete(fewer)))
	}
}

// TestEveryValueOfTheProductIsInTheTable reads the constants, so that it notices a new one.
func TestEveryValueOfTheProductIsInTheTable(t *testing.T) {
	for _, source := range []struct {
		file, typeName string
		option         Option
		// standIns are the values of the table that cover those with other names.
		standIns map[string]string
	}{
		{"e2e/build/system.go", "System", System, nil},
		{"templates/lbfiles/loadbalancer.go", "Check", Check, nil},
		{"internal/machine/firewall/firewall.go", "Kind", Firewall, map[string]string{"": "none"}},
		{"config/profile.go", "Profile", Profile, nil},
		{"config/failover.go", "Failover", Failover, nil},
		// kine serves all three databases alike, and SQLite allows no second control plane.
		{"config/datastore.go", "DatastoreType", Store, map[string]string{"etcd": "stacked", "sqlite": "postgres", "mysql": "postgres"}},
	} {
		found := constants(t, "../../../"+source.file, source.typeName)
		if len(found) == 0 {
			t.Errorf("%s has no constants of the type %s", source.file, source.typeName)
		}
		for _, value := range found {
			if !slices.Contains(values[source.option], value) && source.standIns[value] == "" {
				t.Errorf("%s has the new %s %q: add it to the values, and to TestOptions", source.file, source.option, value)
			}
		}
	}
}

func constants(t *testing.T, file, typeName string) (list []string) {
	parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	for node := range ast.Preorder(parsed) {
		spec, isValue := node.(*ast.ValueSpec)
		if !isValue || len(spec.Values) != 1 {
			continue
		}
		name, isNamed := spec.Type.(*ast.Ident)
		literal, isLiteral := spec.Values[0].(*ast.BasicLit)
		if isNamed && isLiteral && name.Name == typeName {
			value, _ := strconv.Unquote(literal.Value) // the file compiles
			list = append(list, value)
		}
	}
	return list
}
