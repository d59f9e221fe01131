package preflight

import (
	"context"
	"errors"
	"io/fs"

	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
)

// FileModes returns a check that warns of private keys and kubeconfigs, made by
// others than this run, that more users can access than their components need.
// Missing files are correct.
func FileModes(files host.Files, secrets []string) faults.Check {
	return faults.Check{Name: "FileModes", Run: func(ctx context.Context) error {
		var found []error
		for _, file := range secrets {
			info, err := files.Stat(ctx, file)
			if errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err != nil {
				return fault("cannot determine who can read "+file, err, "ls -l "+file)
			}
			if mode, widest := info.Mode.Perm(), keypair.WidestMode(file); mode&^widest&0o077 != 0 {
				found = append(found, faults.Warningf("other users can access %s: its mode is %04o; run: chmod %o %s", file, mode, mode&widest, file))
			}
		}
		return errors.Join(found...)
	}}
}
