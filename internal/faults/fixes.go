package faults

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"slices"
)

// Fixes are commands or instructions, in order.
//
// JSON has two fields for them: the text of each fix, and beside that "actions", with those that have a command. The
// list itself encodes only the first. A struct that has one adds the second with EncodeFixes and DecodeFixes.
type Fixes []Action

// Words returns fixes without a command.
func Words(texts ...string) (fixes Fixes) {
	for _, text := range texts {
		fixes = append(fixes, Say(text))
	}
	return fixes
}

// Offer returns actions as fixes. Of one without a command only the words remain, as they do in JSON.
func Offer(list ...Action) (fixes Fixes) {
	for _, a := range list {
		if a.Command == "" {
			a = Say(a.String())
		}
		fixes = append(fixes, a)
	}
	return fixes
}

// With returns a copy with further fixes.
func (f Fixes) With(list ...Action) Fixes { return slices.Concat(f, Offer(list...)) }

// And is With for fixes without a command.
func (f Fixes) And(texts ...string) Fixes { return slices.Concat(f, Words(texts...)) }

// Texts returns each fix as a node command shows it.
func (f Fixes) Texts() (texts []string) {
	for _, a := range f {
		texts = append(texts, a.String())
	}
	return texts
}

// Commands returns the fixes that have a command.
func (f Fixes) Commands() (list []Action) {
	for _, a := range f {
		if a.Command != "" {
			list = append(list, a)
		}
	}
	return list
}

// InWords returns fixes that read the same, but offer no command to a program, nor to the operator's machine.
func (f Fixes) InWords() Fixes { return Words(f.Texts()...) }

// MarshalJSON returns the texts.
func (f Fixes) MarshalJSON() ([]byte, error) { return encode(f.Texts()) }

// UnmarshalJSON reads the texts, as fixes without a command.
func (f *Fixes) UnmarshalJSON(data []byte) error {
	var texts []string
	err := json.Unmarshal(data, &texts)
	*f = Words(texts...)
	return err
}

// ReadActions gives decoded fixes their commands, from the JSON object that has them. An action that belongs to none of
// the fixes is left out. Nothing else relates a fix to an action by its text.
func (f Fixes) ReadActions(object []byte) error {
	var wire struct{ Actions []Action }
	err := json.Unmarshal(object, &wire)
	byText := map[string][]Action{}
	for _, a := range wire.Actions {
		byText[a.String()] = append(byText[a.String()], a)
	}
	for i, fix := range f {
		text := fix.String()
		if same := byText[text]; len(same) > 0 {
			f[i] = same[0]
			byText[text] = same[1:]
		}
	}
	return err
}

// EncodeFixes returns a struct as a JSON object, with the "actions" of its fixes after the field of this name. T must have
// no method MarshalJSON.
func EncodeFixes[T any](fields T, after string, fixes Fixes) ([]byte, error) {
	object, err := encode(fields)
	commands := fixes.Commands()
	if err != nil || len(commands) == 0 {
		return object, err
	}
	actions, err := encode(commands)
	if err != nil {
		return nil, err
	}
	end, err := endOfField(object, after)
	if err != nil {
		return nil, err
	}
	return slices.Concat(object[:end], []byte(`,"actions":`), actions, object[end:]), nil
}

// DecodeFixes is the reverse of EncodeFixes. Fixes points into fields, and T must have no method UnmarshalJSON.
func DecodeFixes[T any](object []byte, fields *T, fixes *Fixes) error {
	err := json.Unmarshal(object, fields)
	return cmp.Or(err, fixes.ReadActions(object))
}

// NoJSONMethods is embedded beside a struct that has JSON methods from a struct which it embeds in turn, and hides them.
// They would encode only the inner struct.
type NoJSONMethods struct {
	MarshalJSON, UnmarshalJSON struct{} `json:"-"`
}

// encode leaves it to the encoder of the whole document whether "&&" and "<token>" are escaped.
func encode[T any](value T) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(value)
	return bytes.TrimSpace(b.Bytes()), err
}

// endOfField returns the offset after the value of a field of a JSON object.
func endOfField(object []byte, name string) (int64, error) {
	d := jsontext.NewDecoder(bytes.NewReader(object))
	if _, err := d.ReadToken(); err != nil {
		return 0, err
	}
	for {
		key, err := d.ReadToken()
		if err != nil {
			return 0, err
		}
		isFound := key.String() == name
		if err := d.SkipValue(); err != nil || isFound {
			return d.InputOffset(), err
		}
	}
}
