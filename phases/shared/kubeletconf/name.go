package kubeletconf

import (
	"context"
	"strings"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/phases/port/host"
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
