// Package textfile reads the text files that people supply: secrets, keys,
// certificates and configurations. It limits their size and removes what an
// editor adds: a byte order mark, UTF-16 and CRLF. It leaves binary data alone.
package textfile

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// BOM is the byte order mark in UTF-8.
const BOM = "\ufeff"

// Decode returns the text of data in UTF-8, with LF line endings and without a byte
// order mark. Data that is not text, such as a random key, is returned as it is.
func Decode(data []byte) []byte {
	text, _ := toUTF8(data)
	if !isText(text) {
		return data
	}
	if !bytes.Contains(text, []byte("\r\n")) {
		return text
	}
	return bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
}

// Line is Decode without the final line breaks.
func Line(data []byte) string { return strings.TrimRight(string(Decode(data)), "\r\n") }

// IsPlain reports whether Decode leaves data unchanged.
func IsPlain(data []byte) bool { return bytes.Equal(Decode(data), data) }

// EncodingError names an encoding in which Go programs, such as the Kubernetes
// components and etcd, cannot read certificates and keys.
type EncodingError string

const (
	markedUTF8 EncodingError = "UTF-8 with a byte order mark"
	utf16LE    EncodingError = "UTF-16LE"
	utf16BE    EncodingError = "UTF-16BE"
)

func (e EncodingError) Error() string { return "it is encoded as " + string(e) }

// ConvertFix says how to resolve an EncodingError.
func ConvertFix(file string) string {
	return "save it as UTF-8 without a byte order mark, for example with: dos2unix " + file
}

// CheckEncoding returns an EncodingError for text in UTF-16 or with a byte order mark.
func CheckEncoding(data []byte) error {
	if text, from := toUTF8(data); from != "" && isText(text) {
		return from
	}
	return nil
}

// toUTF8 also returns the encoding that it converted from, "" for none.
func toUTF8(data []byte) (text []byte, from EncodingError) {
	if text, ok := fromUTF16(data, binary.LittleEndian); ok {
		return withoutMarks(text), utf16LE
	}
	if text, ok := fromUTF16(data, binary.BigEndian); ok {
		return withoutMarks(text), utf16BE
	}
	if text := withoutMarks(data); len(text) < len(data) {
		return text, markedUTF8
	}
	return data, ""
}

// withoutMarks also removes the marks that concatenated files have at the start
// of later lines, as in a certificate chain.
func withoutMarks(text []byte) []byte {
	if !bytes.Contains(text, []byte(BOM)) {
		return text
	}
	out := make([]byte, 0, len(text))
	for line := range bytes.Lines(text) {
		out = append(out, bytes.TrimLeft(line, BOM)...)
	}
	return out
}

// fromUTF16 decodes valid UTF-16 that has a byte order mark or is all ASCII. Unlike
// golang.org/x/text, it never substitutes a character, which would weaken a secret.
func fromUTF16(data []byte, order binary.ByteOrder) ([]byte, bool) {
	if len(data) == 0 || len(data)%2 != 0 {
		return nil, false
	}
	marked := order.Uint16(data) == 0xfeff
	var units []uint16
	for pair := range slices.Chunk(data, 2) {
		unit := order.Uint16(pair)
		if !marked && unit > unicode.MaxASCII {
			return nil, false
		}
		units = append(units, unit)
	}
	runes := utf16.Decode(units)
	// Other programs would find a PEM block that decoding hides from hactl.
	ambiguous := bytes.Contains(data, []byte("-----BEGIN"))
	return []byte(string(runes)), !ambiguous && slices.Equal(utf16.Encode(runes), units)
}

func isText(data []byte) bool { return utf8.Valid(data) && bytes.IndexByte(data, 0) < 0 }
