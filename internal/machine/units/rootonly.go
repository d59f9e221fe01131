package units

import (
	"context"
	"fmt"
	"path"
	"strings"

	"github.com/hactl/hactl/internal/port/host"
)

// RootOnly returns an error if a user other than root can change or replace the file,
// through its own permissions or those of a directory on the way to it.
func RootOnly(ctx context.Context, h host.Host, file string) error {
	for p := file; ; p = path.Dir(p) {
		info, err := h.Stat(ctx, p)
		switch {
		case err != nil:
			return err
		case info.Owner.User != 0:
			return fmt.Errorf("%s belongs to the user with ID %d", p, info.Owner.User)
		case info.Mode&0o002 != 0, info.Mode&0o020 != 0 && info.Owner.Group != 0:
			return fmt.Errorf("users other than root can write to %s", p)
		case info.Link:
			target, err := h.Probe(ctx, "readlink", "-f", p)
			if err == nil {
				err = RootOnly(ctx, h, strings.TrimSuffix(string(target), "\n"))
			}
			if err != nil {
				return err
			}
		case p == "/":
			return nil
		}
	}
}
