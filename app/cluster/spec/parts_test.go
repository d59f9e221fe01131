package spec

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/config/kubeadm/wire"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/machine/prepare"
)

// withEntry returns settings whose field has one entry, made of a text.
func withEntry(t *testing.T, field reflect.StructField, text string) (m wire.Machine) {
	value := reflect.ValueOf(&m).Elem().FieldByIndex(field.Index)
	entry := reflect.ValueOf(text)
	switch value.Kind() {
	case reflect.Slice:
		value.Set(reflect.Append(value, entry.Convert(value.Type().Elem())))
	case reflect.Map:
		value.Set(reflect.MakeMap(value.Type()))
		value.SetMapIndex(entry, entry.Convert(value.Type().Elem()))
	case reflect.String:
		value.SetString(text)
	default:
		t.Fatalf("this test cannot fill a %s yet", value.Type())
	}
	return m
}

func TestEachFieldOfAMachineHasARow(t *testing.T) {
	for field := range reflect.TypeFor[wire.Machine]().Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		t.Run(name, func(t *testing.T) {
			rows := machineParts()
			i := slices.IndexFunc(rows, func(p part) bool { return p.name == name })
			if i < 0 {
				t.Fatal("parts has no row for it")
			}
			f := rows[i].field
			m := withEntry(t, field, "not\nvalid")
			var assigned wire.Machine
			f.assign(&assigned, m)
			if f.entries(m) != 1 || !reflect.DeepEqual(assigned, m) {
				t.Error("its row counts or assigns another field")
			}
			if !f.equal(m, assigned) || f.equal(m, withEntry(t, field, "other")) {
				t.Error("its row compares another field")
			}
			l := &loader{}
			if f.check(l, name, Worker, m); len(l.problems) == 0 {
				t.Error("the file takes a line break")
			}
			settings := &nodeinfo.Settings{Sysctls: map[string]string{}}
			f.merge(settings, m)
			if settings.Empty() {
				t.Error("nodeinfo.Settings.Empty overlooks it")
			}
			if settings.Validate() == nil {
				t.Error("nodeinfo.Settings.Validate takes a line break")
			}
			if !slices.ContainsFunc(new(prepare.Configuration).Parts(), func(p prepare.Part) bool { return p.Name == name }) {
				t.Error("hactl node configure does not set it")
			}
		})
	}
}

func TestEachRowIsWhole(t *testing.T) {
	for _, p := range parts() {
		if (p.keepable || p.unexported) && p.isSet == nil {
			t.Errorf("%s lacks isSet", p.name)
		}
		if (p.same == nil) != (p.dropEdit == nil) {
			t.Errorf("%s needs both same and dropEdit, or neither", p.name)
		}
	}
	for name, want := range map[string]bool{"proxy": true, "modules": true, "sysctls": true, "packages": false} {
		if got := slices.Contains(Keepable(), name); got != want {
			t.Errorf("keep accepts %s: %t, want %t", name, got, want)
		}
	}
}

// No package is ever removed, so keep cannot stand for those that have worked.
func TestAnImportHasTheProvenPackages(t *testing.T) {
	record := func(all, own string) *Record {
		r := &Record{Hosts: wire.Hosts{Machine: wire.Machine{Packages: []string{all}}, Hosts: []wire.Host{{Name: "w"}}}}
		if own != "" {
			r.Hosts.Hosts[0].HostSettings = &wire.HostSettings{Machine: wire.Machine{Packages: []string{own}}}
		}
		return r
	}
	for _, own := range []string{"", "misspelled"} {
		r := record("misspelled", own)
		r.Before = record("nfs-common", "open-iscsi")
		names := r.WithoutUnproven()
		if !slices.Equal(names, []string{"packages"}) || !reflect.DeepEqual(r.Hosts, r.Before.Hosts) {
			t.Errorf("the edits of %q are out, and leave %+v", names, r.Hosts)
		}
	}
}
