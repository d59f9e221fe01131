package main

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/hactl/hactl/cmd"
	"github.com/hactl/hactl/cmd/help/manual"
)

// generateDocuments returns the license, the shell completions and the manual pages.
func (r *release) generateDocuments() ([]file, error) {
	license, err := os.ReadFile("LICENSE")
	if err != nil {
		return nil, err
	}
	root := cmd.Tree()
	var bash, zsh, fish bytes.Buffer
	err = errors.Join(root.GenBashCompletionV2(&bash, true), root.GenZshCompletion(&zsh), root.GenFishCompletion(&fish, true))
	if err != nil {
		return nil, fmt.Errorf("generate the completions: %w", err)
	}
	const (
		bashFile = "bash-completion/completions/hactl"
		fishFile = "fish/vendor_completions.d/hactl.fish"
	)
	files := []file{
		document("LICENSE", "doc/hactl/copyright", "licenses/hactl/LICENSE", license),
		document("completions/hactl.bash", bashFile, bashFile, bash.Bytes()),
		document("completions/hactl.fish", fishFile, fishFile, fish.Bytes()),
		document("completions/_hactl", "zsh/vendor-completions/_hactl", "zsh/site-functions/_hactl", zsh.Bytes()),
	}
	pages, err := manual.Pages(root, r.version, r.date)
	if err != nil {
		return nil, err
	}
	for _, page := range slices.Sorted(maps.Keys(pages)) {
		data, err := compress(pages[page])
		if err != nil {
			return nil, err
		}
		name := "man/man1/" + page + ".gz"
		files = append(files, document(name, name, name, data))
	}
	return files, nil
}

// document returns a file that the packages install below /usr/share.
func document(name, deb, rpm string, data []byte) file {
	return file{name, "/usr/share/" + deb, "/usr/share/" + rpm, 0o644, data}
}
