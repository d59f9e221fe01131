package kubeletunit

import (
	"context"

	"github.com/hactl/hactl/phases/port/host"
)

// Arguments returns the words with which the unit starts the kubelet, nil if they are not known.
func Arguments(ctx context.Context, files host.Files) []string {
	d, err := read(ctx, files)
	if c := d.command(ctx, files); err == nil && c.isKubelet() {
		return c[1:]
	}
	return nil
}
