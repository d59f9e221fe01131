package keypair

import (
	"io/fs"
	"path"
	"strings"
)

// AccountKeyMode is the widest mode of the service accounts' key: components
// that do not run as root read it through its group.
const AccountKeyMode fs.FileMode = 0o640

// WidestMode returns the widest mode that a file may have: 0644 for a
// certificate or a public key, AccountKeyMode for the service accounts' key, and
// 0600 for every other private key and for kubeconfigs.
func WidestMode(file string) fs.FileMode {
	switch {
	case path.Base(file) == "sa.key":
		return AccountKeyMode
	case strings.HasSuffix(file, ".crt"), strings.HasSuffix(file, ".pub"):
		return 0o644
	}
	return 0o600
}
