package kubeletconf

import (
	"context"
	"regexp"
	"strings"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/port/host"
)

// NodeName returns the node name in the kubelet's client certificate, or "" if it has none.
func NodeName(ctx context.Context, files host.Files) string {
	data, err := files.ReadFile(ctx, Read(ctx, files).ClientCert())
	if err != nil {
		return ""
	}
	chain, err := certs.ParseCerts(data)
	if err != nil {
		return ""
	}
	if name, ok := strings.CutPrefix(chain[0].Subject.CommonName, "system:node:"); ok {
		return name
	}
	return ""
}

const flagsVariable = "KUBELET_KUBEADM_ARGS="

var flagsStart = regexp.MustCompile(`(?m)^` + flagsVariable + `["']?`)

// WithNodeName returns the text of FlagsFile with --hostname-override, unless it has that flag.
func WithNodeName(text, name string) string {
	if strings.Contains(text, "--hostname-override") {
		return text
	}
	if !flagsStart.MatchString(text) {
		text = flagsVariable + "\n" + text
	}
	return flagsStart.ReplaceAllStringFunc(text, func(start string) string { return start + "--hostname-override=" + name + " " })
}
