// Package docs is the manual, so that hactl can print it on a host without a checkout.
package docs

import (
	"embed"
	"strings"
)

// Files has the pages, and the files that they tell the reader to copy.
//
//go:embed *.md *.yaml examples/*.yaml
var Files embed.FS

// WithoutEncryption returns an example without secretsEncryption, and without a document that has only that field.
// Tests of later changes begin with such a file.
func WithoutEncryption(example string) string {
	const field = "secretsEncryption: true\n"
	return strings.NewReplacer("kind: HighAvailability\n"+field+"---\napiVersion: hactl.io/v1alpha1\n", "", field, "").Replace(example)
}
