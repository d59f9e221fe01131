package proxyenv

import (
	"context"
	"strings"

	"github.com/hactl/hactl/internal/port/host"
)

// File has the proxy that hactl node configure has given this machine, for hactl's own downloads.
const File = "/etc/hactl/proxy.env"

// Environ returns the variables for a proxy, in both spellings.
func Environ(url string, exceptions []string) (environ []string) {
	for _, v := range [][2]string{{"http_proxy", url}, {"https_proxy", url}, {"no_proxy", strings.Join(exceptions, ",")}} {
		environ = append(environ, strings.ToUpper(v[0])+"="+v[1], v[0]+"="+v[1])
	}
	return environ
}

// Format returns variables without single quotes as lines that systemd and a shell read literally.
func Format(environ []string) (text string) {
	for _, variable := range environ {
		text += strings.Replace(variable, "=", "='", 1) + "'\n"
	}
	return text
}

// Read returns the variables in File, none if that cannot be read.
func Read(ctx context.Context, files host.Files) (environ []string) {
	data, _ := files.ReadFile(ctx, File)
	for line := range strings.Lines(string(data)) {
		if name, value, found := strings.Cut(strings.TrimSpace(line), "="); found && strings.HasSuffix(strings.ToLower(name), "_proxy") {
			environ = append(environ, name+"="+strings.Trim(value, "'"))
		}
	}
	return environ
}
