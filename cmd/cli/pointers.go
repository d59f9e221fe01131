package cli

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

var (
	toBackup = []string{
		"to back up the cluster on this machine: hactl cluster snapshot save",
		"or on a control plane: hactl etcd snapshot save",
		"to do so regularly: hactl etcd snapshot schedule enable",
	}
	toRestore = []string{
		"to restore a snapshot on all hosts: hactl cluster recover --snapshot SNAPSHOT",
		"or on this machine: hactl recover --snapshot SNAPSHOT",
	}
)

// pointers has the fixes for commands and flags that users expect, and that hactl has
// under another name.
var pointers = map[string][]string{
	"hactl backup":          toBackup,
	"hactl snapshot":        toBackup,
	"hactl cluster backup":  toBackup,
	"hactl etcd backup":     toBackup,
	"hactl restore":         toRestore,
	"hactl cluster restore": toRestore,
	"hactl etcd restore":    toRestore,
	"hactl cluster upgrade": {
		"change kubernetesVersion in the file, then run: hactl cluster apply",
		"to see the steps first: hactl cluster plan",
	},
	"hactl cluster apply --dry-run": {"to see what would be done: hactl cluster plan"},
}

// FlagError is the fault of a command line whose flags cannot be parsed.
func FlagError(c *cobra.Command, err error) error {
	// The flags may be right for the command that was meant.
	if args := c.Flags().Args(); len(args) > 0 && pointers[c.CommandPath()+" "+args[0]] != nil {
		return noArgs(c, args)
	}
	fixes := SimilarFlag(c, err)
	var unknown *pflag.NotExistError
	if errors.As(err, &unknown) {
		if to := pointers[c.CommandPath()+" --"+unknown.GetSpecifiedName()]; to != nil {
			fixes = slices.Clone(to)
		}
	}
	return Usage(err.Error(), append(fixes, SeeHelp(c))...)
}
