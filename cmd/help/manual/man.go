package manual

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
)

// Pages returns the manual pages by file name, such as hactl-init.1. Single phases have
// none. It changes the texts of the commands, which cannot be used afterwards.
func Pages(root *cobra.Command, version string, date time.Time) (map[string][]byte, error) {
	all := visible(root)
	for _, c := range all {
		c.Hidden = isPhase(c) // keeps them out of SEE ALSO
	}
	pages := map[string][]byte{}
	for _, c := range slices.DeleteFunc(all, isPhase) {
		c.Long, c.DisableAutoGenTag = description(c), true
		for _, f := range ownFlags(c) {
			f.Usage = escape(f.Usage)
		}
		var page bytes.Buffer
		header := &doc.GenManHeader{Section: "1", Date: &date, Source: "hactl " + version, Manual: "hactl manual"}
		if err := doc.GenMan(c, header, &page); err != nil {
			return nil, fmt.Errorf("generate the manual page of %s: %w", c.CommandPath(), err)
		}
		pages[strings.ReplaceAll(c.CommandPath(), " ", "-")+".1"] = page.Bytes()
	}
	return pages, nil
}
