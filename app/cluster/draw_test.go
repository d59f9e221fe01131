package cluster_test

import (
	"math/rand/v2"
	"net/netip"
	"reflect"
	"time"
)

// drawer fills values of any type, so that a new field of a host's report or of a record is covered by the
// properties of trust without an edit.
type drawer struct {
	*rand.Rand
	// words are the strings, of which those that are addresses also become netip.Addr.
	words []string
}

func newDrawer(seed uint64, words ...string) drawer {
	return drawer{rand.New(rand.NewPCG(seed, 0)), words}
}

func (d drawer) word() string { return d.words[d.IntN(len(d.words))] }

// fill gives v a drawn value, with about half of the fields of each struct in it.
func (d drawer) fill(v reflect.Value) {
	switch v.Interface().(type) {
	case time.Time:
		v.Set(reflect.ValueOf(time.Now().Add(time.Duration(d.IntN(2000)-1000) * time.Hour)))
		return
	case netip.Addr:
		v.Set(reflect.ValueOf(netip.AddrFrom4([4]byte{10, 0, 0, []byte{11, 12, 21, 31, 91, 100}[d.IntN(6)]})))
		return
	}
	switch v.Kind() {
	case reflect.String:
		v.SetString(d.word())
	case reflect.Bool:
		v.SetBool(!v.Bool())
	case reflect.Int, reflect.Int32, reflect.Int64:
		v.SetInt(int64(d.IntN(3)))
	case reflect.Uint16, reflect.Uint64:
		v.SetUint([]uint64{0, 1, 6443, 8443}[d.IntN(4)])
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		d.fill(v.Elem())
	case reflect.Slice:
		n := d.IntN(4)
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		for i := range n {
			d.fill(v.Index(i))
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		for range d.IntN(4) {
			key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
			d.fill(key)
			if value.Kind() != reflect.Interface {
				d.fill(value)
			}
			v.SetMapIndex(key, value)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Field(i).CanSet() && d.IntN(2) == 0 {
				d.fill(v.Field(i))
			}
		}
	}
}

// leaves returns the indexes of the fields of a struct, and of the structs in it, for FieldByIndex.
func leaves(t reflect.Type) (indexes [][]int) {
	for i := range t.NumField() {
		switch f := t.Field(i); {
		case !f.IsExported():
		case f.Type.Kind() != reflect.Struct || f.Type == reflect.TypeFor[time.Time]():
			indexes = append(indexes, []int{i})
		default:
			for _, inner := range leaves(f.Type) {
				indexes = append(indexes, append([]int{i}, inner...))
			}
		}
	}
	return indexes
}
