package atrest

import (
	"context"
	"fmt"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
)

// CheckExisting returns a fault unless the API server of c could decrypt the Secrets of a datastore that has outlived
// its control planes. Prefix begins the keys, and ends with a slash. It reads the one Secret that every cluster has
// while hactl encrypts it, and accepts any configuration of the user.
func CheckExisting(ctx context.Context, files host.Files, c *config.Cluster, store etcd.Store, prefix string) error {
	if ModeOf(c) == Custom {
		return nil
	}
	value, found, err := store.Read(ctx, prefix+"secrets/kube-system/"+SecretName)
	if err != nil || !found {
		return err
	}
	ring, err := Read(ctx, files, File(c))
	name := KeyOf(value)
	if err != nil || ring.Reads(name) {
		return err
	}
	why := fmt.Errorf("they need the key %s, and %s is missing or has others", textfile.Foreign(name), File(c))
	return faults.CodePreflight.Fault("this node could not decrypt the Secrets in the existing data", why, RestoreFixes(c)...)
}

// RestoreFixes say where the key of existing data may be.
func RestoreFixes(c *config.Cluster) []string {
	return []string{
		"copy " + FileName + " to " + c.CertificatesDir + ", from an export or a control plane's snapshot since the last change of the key",
		"on a control plane that was reset, it is in " + SavedDir,
		"if the data is an older backup: hactl help encryption.md restore-a-backup-without-the-key",
	}
}
