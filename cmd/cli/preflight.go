package cli

import "strings"

// IgnoredChecks joins the preflight checks that the file and the flag ignore; "all" in one of
// them is enough.
func IgnoredChecks(file, flag []string) []string {
	for _, list := range [][]string{file, flag} {
		if len(list) == 1 && strings.EqualFold(list[0], "all") {
			return list
		}
	}
	return append(file, flag...)
}
