package textfile

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestDecode(t *testing.T) {
	for name, c := range map[string]struct {
		in, want string
		encoding error
	}{
		"Plain":         {"é \n", "é \n", nil},
		"CRLF":          {"a\r\nb\r\n", "a\nb\n", nil},
		"BOM":           {BOM + "é\r\n", "é\n", markedUTF8},
		"OnlyBOM":       {BOM, "", markedUTF8},
		"Concatenated":  {"a\n" + BOM + "b\n", "a\nb\n", markedUTF8},
		"MarkInLine":    {"a:" + BOM + "b", "a:" + BOM + "b", nil},
		"UTF16LE":       {"\xff\xfe\xe9\x00\r\x00\n\x00", "é\n", utf16LE},
		"UTF16BE":       {"\xfe\xff\xd8\x3d\xdd\x11\x00\n", "\U0001f511\n", utf16BE},
		"UnmarkedUTF16": {"a\x00b\x00", "ab", utf16LE},
		"Binary":        {"\x80\r\n\x01", "\x80\r\n\x01", nil},
		"Zeros":         {"\x00\x00", "\x00\x00", nil},
		"LoneSurrogate": {"\xff\xfe\x3d\xd8", "\xff\xfe\x3d\xd8", nil},
		"HiddenPEM":     {"\xff\xfe\n-----BEGIN ", "\xff\xfe\n-----BEGIN ", nil},
	} {
		got, err := Decode([]byte(c.in)), CheckEncoding([]byte(c.in))
		if string(got) != c.want || !errors.Is(err, c.encoding) {
			t.Errorf("%s: got %q, %v; want %q, %v", name, got, err, c.want, c.encoding)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte("\xff\xfea\x00"))
	f.Add([]byte(BOM + BOM + "a\r\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if err := CheckEncoding(Decode(data)); err != nil {
			t.Errorf("after decoding %q, %v", data, err)
		}
	})
}

func TestReadRawLimit(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte("four"), 0o600); err != nil {
		t.Fatal(err)
	}
	if data, err := ReadRaw(file, 4); err != nil || string(data) != "four" {
		t.Errorf("at the limit: %q, %v", data, err)
	}
	var size *SizeError
	if _, err := ReadRaw(file, 3); !errors.As(err, &size) {
		t.Errorf("above the limit: %v", err)
	}
	if _, err := ReadRaw("/dev/zero", 2*MaxSize); !errors.As(err, &size) || size.Limit != MaxSize {
		t.Errorf("a device: %v", err)
	}
}
