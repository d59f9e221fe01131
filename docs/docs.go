// Package docs is the manual, so that hactl can print it on a host without a checkout.
package docs

import "embed"

// Files has the pages, and the files that they tell the reader to copy.
//
//go:embed *.md *.yaml examples/*.yaml
var Files embed.FS
