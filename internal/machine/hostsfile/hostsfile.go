// Package hostsfile knows whether a line in /etc/hosts outlasts a reboot. With manage_etc_hosts,
// cloud-init writes that file from a template at each boot.
package hostsfile

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/port/host"
)

const (
	file        = "/etc/hosts"
	templateDir = "/etc/cloud/templates"
	// setting is named in the head of each template.
	setting   = "manage_etc_hosts"
	sizeLimit = 1 << 20
)

func text(ctx context.Context, files host.Files, name string) string {
	data, _ := files.ReadHead(ctx, name, sizeLimit) // a file that cannot be read names nothing
	return string(data)
}

// templates returns the files from which cloud-init may write /etc/hosts, none if it leaves that alone.
func templates(ctx context.Context, files host.Files) (list []string) {
	hosts := text(ctx, files, file)
	if !strings.Contains(hosts, setting) {
		return nil
	}
	dir, _ := files.Stat(ctx, templateDir)
	var all []string
	for _, name := range dir.Names {
		if matches, _ := path.Match("hosts.*.tmpl", name); !matches {
			continue
		}
		all = append(all, path.Join(templateDir, name))
		if strings.Contains(hosts, name) { // the head names its own template
			list = append(list, path.Join(templateDir, name))
		}
	}
	if len(list) == 0 {
		return all
	}
	return list
}

// Lasting returns the files that a line must be added to: /etc/hosts, and its template if it has one.
func Lasting(ctx context.Context, files host.Files) []string {
	return append([]string{file}, templates(ctx, files)...)
}

// addressOf returns the address that a file in the form of hosts(5) gives a name, or "".
func addressOf(hosts, name string) string {
	for line := range strings.Lines(hosts) {
		entry, _, _ := strings.Cut(line, "#")
		words := strings.Fields(entry)
		if len(words) > 1 && slices.ContainsFunc(words[1:], func(w string) bool { return strings.EqualFold(w, name) }) {
			return words[0]
		}
	}
	return ""
}

// Fleeting returns the address that /etc/hosts gives a name only until the next boot, and the templates
// that lack it. The address is "" if the name is not in the file, or stays there.
func Fleeting(ctx context.Context, files host.Files, name string) (address string, lacking []string) {
	address, lacking = addressOf(text(ctx, files, file), name), templates(ctx, files)
	stays := slices.ContainsFunc(lacking, func(template string) bool { return addressOf(text(ctx, files, template), name) == address })
	isOwnName := strings.HasPrefix(address, "127.") // the template has those as variables
	if address == "" || len(lacking) == 0 || stays || isOwnName {
		return "", nil
	}
	return address, lacking
}
