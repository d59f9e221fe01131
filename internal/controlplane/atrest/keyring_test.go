package atrest

import (
	"errors"
	"strings"
	"testing"
)

func TestRoundTrip(t *testing.T) {
	r := NewKeyring(Key{1}, Key{2}, Key{3})
	for _, r.Write = range append(r.Names(), Plain) {
		if got, err := Decode(append(r.Encode(), "# a comment\n"...)); err != nil || !got.Equal(r) {
			t.Errorf("writing with %s: got %v, %v", r.Write, got, err)
		}
	}
}

func TestEditedFileIsRefused(t *testing.T) {
	for name, edit := range map[string][2]string{
		"Resource":   {"[secrets]", "[secrets, configmaps]"},
		"KMS":        {"  - identity", "  - kms: {name: vault}\n  - identity"},
		"NoIdentity": {"  - identity: {}\n", ""},
		"OtherKey":   {`"AQ`, `"Ag`},
		"Syntax":     {`"}`, ""},
		"TooLarge":   {"#", strings.Repeat("#", fileLimit)},
	} {
		text := strings.Replace(string(NewKeyring(Key{1}).Encode()), edit[0], edit[1], 1)
		if _, err := Decode([]byte(text)); !errors.Is(err, ErrEdited) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(NewKeyring(Key{1}, Key{2}).Encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		if r, err := Decode(data); err == nil && !r.Reads(r.Write) {
			t.Errorf("it writes with %s, which it lacks", r.Write)
		}
	})
}

func TestKeyOf(t *testing.T) {
	for value, want := range map[string]string{
		"k8s\x00k8s:enc:":                  Plain,
		"k8s:enc:secretbox:v1:hactl-1:a:b": "hactl-1",
		"k8s:enc:secretbox:v1:none:data":   "secretbox:none",
		"k8s:enc:aescbc:v1:hactl-1:data":   "aescbc:hactl-1",
		"k8s:enc:kms:v2:vault:data":        "kms:vault",
		"k8s:enc:secretbox":                "unknown",
	} {
		if got := KeyOf([]byte(value)); got != want {
			t.Errorf("%q: got %q, want %q", value, got, want)
		}
	}
}
