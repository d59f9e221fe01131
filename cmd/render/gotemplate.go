package render

import (
	"fmt"
	"io"
	"math"
	"strings"
	"text/template"
)

// parseGoTemplate returns a function that executes the template with decoded JSON.
func parseGoTemplate(text string) (func(w io.Writer, data any) error, error) {
	t, err := template.New("output").Parse(text)
	if err != nil {
		return nil, err
	}
	return func(w io.Writer, data any) error { return t.Execute(w, withIntegers(data)) }, nil
}

// withIntegers replaces the whole numbers in decoded JSON with integers. As floats
// they could not be compared with 6443, and large ones would print with an exponent.
func withIntegers(data any) any {
	switch v := data.(type) {
	case map[string]any:
		for key, value := range v {
			v[key] = withIntegers(value)
		}
	case []any:
		for i, value := range v {
			v[i] = withIntegers(value)
		}
	case float64:
		if v == math.Trunc(v) && math.Abs(v) <= 1<<53 {
			return integer(v)
		}
	}
	return data
}

// integer is a whole JSON number. JSON does not tell 2 from 2.0, so printf accepts
// both %d and %f for it.
type integer int64

// Format implements fmt.Formatter.
func (i integer) Format(s fmt.State, verb rune) {
	if strings.ContainsRune("eEfFgG", verb) {
		fmt.Fprintf(s, fmt.FormatString(s, verb), float64(i))
		return
	}
	fmt.Fprintf(s, fmt.FormatString(s, verb), int64(i))
}
