package cli

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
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
	toCreate = []string{"write the file for a new cluster: hactl cluster new", "then create it: hactl cluster apply"}
	toAdd    = []string{"add the host to hosts in the file, then run: hactl cluster apply"}
)

const toRemove = "to remove a host, give it absent: true in the file, then run: hactl cluster apply"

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
	"hactl plan":             {"did you mean: hactl cluster plan"},
	"hactl cluster init":     toCreate,
	"hactl cluster create":   toCreate,
	"hactl cluster destroy":  {"did you mean: hactl cluster reset"},
	"hactl cluster delete":   {"to destroy the cluster: hactl cluster reset", toRemove},
	"hactl cluster remove":   {toRemove},
	"hactl cluster health":   {"did you mean: hactl cluster status"},
	"hactl cluster validate": {"did you mean: hactl config validate"},
	"hactl cluster add":      toAdd,
	"hactl cluster join":     toAdd,
}

// flagPointers has the flags of other tools, with the flag that does the same if a command has it.
var flagPointers = map[string]string{"f": "config", "c": "config", "file": "config", "filename": "config", "auto-approve": "yes", "debug": "v", "verbose": "v"}

// pointToFlag returns the fix for a flag that the command has under another name.
func pointToFlag(c *cobra.Command, typed string) []string {
	switch own := flagPointers[typed]; {
	case own == "" || c.Flags().Lookup(own) == nil:
		return nil
	case own == "config":
		return []string{"did you mean: --config FILE"}
	case own == "v":
		return []string{"to see the commands of a plan, or all of a status: -v 1", "to see every event: --output json"}
	default:
		return []string{"did you mean: --" + own}
	}
}

// ClusterFile is the file that the commands of hactl cluster take without --config.
const ClusterFile = "cluster.yaml"

// pointToCluster returns the fix for a node command that has failed where a cluster's file is, if the machine is no node.
func (h *Program) pointToCluster(c *cobra.Command, x app.Explanation) []string {
	if h.App == nil || h.Kubeadm || c.Parent() != c.Root() || !slices.Contains([]string{"status", "check", "reset", "diff"}, c.Name()) {
		return nil
	}
	file, _ := c.Flags().GetString("config")
	if _, err := os.Stat(cmp.Or(file, ClusterFile)); err != nil || x.Code != faults.CodeUsage {
		return nil
	}
	if _, err := h.App.Host.Stat(c.Context(), config.KubernetesDir+"/kubelet.conf"); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if file != "" && file != ClusterFile {
		return []string{"did you mean: hactl cluster " + c.Name() + " --config " + cluster.Quote(file)}
	}
	return []string{"did you mean: hactl cluster " + c.Name()}
}

// FlagError is the fault of a command line whose flags cannot be parsed.
func FlagError(c *cobra.Command, err error) error {
	// The flags may be right for the command that was meant.
	if args := c.Flags().Args(); len(args) > 0 && pointers[c.CommandPath()+" "+args[0]] != nil {
		return noArgs(c, args)
	}
	fixes := similarFlag(c, err)
	var unknown *pflag.NotExistError
	if errors.As(err, &unknown) {
		if to := pointToFlag(c, unknown.GetSpecifiedName()); to != nil {
			fixes = to
		}
	}
	return Usage(err.Error(), append(fixes, SeeHelp(c))...)
}
