package kubeadm

import (
	"encoding/json"
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config/kubeadm/document"
	"github.com/hactl/hactl/config/kubeadm/wire"
)

func (s *strict) scalar(n *yaml.Node, v reflect.Value, at location) {
	if v.Kind() == reflect.Interface {
		if value := s.plainContent(n, at); value != nil { // it is nil beyond the limits
			v.Set(reflect.ValueOf(value))
		}
		return
	}
	if n.Kind != yaml.ScalarNode {
		s.mismatch(n, v.Type(), at, expectation(v.Type()), "")
		return
	}
	kind := document.Classify(n)
	switch v.Kind() {
	case reflect.String:
		if kind != document.StringScalar {
			fix := "put it in quotes"
			if at.use == document.PlainValue {
				fix = "put it in quotes: " + strconv.Quote(n.Value)
			}
			s.mismatch(n, v.Type(), at, "a string", fix)
			return
		}
		v.SetString(n.Value)
	case reflect.Bool:
		b, ok := document.ParseBool(n.Value)
		if kind != document.BoolScalar || !ok {
			fix := ""
			if b, ok := document.ParseBool(n.Value); ok {
				fix = "write it without quotes: " + strconv.FormatBool(b)
			}
			s.mismatch(n, v.Type(), at, "true or false", fix)
			return
		}
		v.SetBool(b)
	default:
		s.number(n, v, at)
	}
}

func (s *strict) number(n *yaml.Node, v reflect.Value, at location) {
	kind := document.Classify(n)
	i, isInt := document.ParseInt(n.Value)
	f, isFloat := document.ParseFloat(n.Value)
	if kind == document.FloatScalar && isFloat && f == math.Trunc(f) && math.Abs(f) < 1<<53 {
		i, isInt = int64(f), true
	}
	isNumber := kind == document.IntScalar || kind == document.FloatScalar
	switch {
	case v.CanInt() && isNumber && isInt && !v.OverflowInt(i):
		v.SetInt(i)
	case v.CanUint() && isNumber && isInt && i >= 0 && !v.OverflowUint(uint64(i)):
		v.SetUint(uint64(i))
	case v.CanFloat() && kind == document.IntScalar:
		v.SetFloat(float64(i))
	case v.CanFloat() && isNumber && isFloat:
		v.SetFloat(f)
	default:
		s.mismatch(n, v.Type(), at, expectation(v.Type()), "")
	}
}

// itself decodes a type that has its own JSON form.
func (s *strict) itself(n *yaml.Node, v reflect.Value, at location) {
	if v.Type() == reflect.TypeFor[metav1.Duration]() {
		s.duration(n, v, at)
		return
	}
	data, err := json.Marshal(s.plainContent(n, at))
	if err == nil {
		err = json.Unmarshal(data, v.Addr().Interface())
	}
	if err != nil {
		s.mismatch(n, v.Type(), at, expectation(v.Type()), "")
	}
}

func (s *strict) duration(n *yaml.Node, v reflect.Value, at location) {
	if n.Kind != yaml.ScalarNode || document.Classify(n) != document.StringScalar {
		fix := ""
		if n.Kind == yaml.ScalarNode && document.Classify(n) == document.IntScalar {
			fix = "add the unit, as in " + n.Value + "s"
		}
		s.mismatch(n, v.Type(), at, "a duration such as 4m0s", fix)
		return
	}
	d, err := time.ParseDuration(n.Value)
	if err != nil {
		fix := "the units are h, m and s"
		if s.kind == KindHosts {
			fix = "the units are d, h, m and s, and days are whole"
		} else if strings.HasSuffix(n.Value, "d") {
			fix = "days are not a unit; write hours, as in 24h"
		}
		s.mismatch(n, v.Type(), at, "a duration such as 4m0s", fix)
		return
	}
	v.Set(reflect.ValueOf(metav1.Duration{Duration: d}))
}

// plain converts a node to the value that encoding/json would produce.
func (s *strict) plain(n *yaml.Node, at location) any {
	if !s.enter(n, at) {
		return nil
	}
	defer func() { s.depth-- }()
	return s.plainContent(n, at)
}

// plainContent is plain for a node that the caller has entered, and so has counted.
func (s *strict) plainContent(n *yaml.Node, at location) any {
	switch n = document.Resolve(n); n.Kind {
	case yaml.MappingNode:
		m := map[string]any{}
		for _, e := range s.unique(n, at) {
			if s.full {
				return nil
			}
			m[e.Key.Value] = s.plain(e.Value, at)
		}
		return m
	case yaml.SequenceNode:
		list := make([]any, len(n.Content))
		for i, item := range n.Content {
			if s.full {
				return nil
			}
			list[i] = s.plain(item, at)
		}
		return list
	}
	switch document.Classify(n) {
	case document.NullScalar:
		return nil
	case document.BoolScalar:
		b, _ := document.ParseBool(n.Value)
		return b
	case document.IntScalar:
		i, _ := document.ParseInt(n.Value)
		return i
	case document.FloatScalar:
		f, _ := document.ParseFloat(n.Value)
		return f
	}
	return n.Value
}

// expectation describes the values of a type, for messages.
func expectation(t reflect.Type) string {
	switch {
	case t == reflect.TypeFor[metav1.Time]():
		return "a time such as 2026-12-31T23:59:59Z"
	case t == reflect.TypeFor[wire.SysctlValue]():
		return "a whole number or a string"
	case t.Kind() == reflect.String:
		return "a string"
	case t.Kind() == reflect.Bool:
		return "true or false"
	case t.Kind() >= reflect.Int && t.Kind() <= reflect.Float64:
		return "a number"
	}
	return "a " + strings.ToLower(t.Name())
}
