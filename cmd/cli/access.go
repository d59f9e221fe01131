package cli

import (
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
)

// AccessFlags say how to reach a running cluster.
type AccessFlags struct {
	Kubeconfig string
	dryRun     bool
}

// Register adds the flags.
func (f *AccessFlags) Register(s *pflag.FlagSet) {
	Describe(s, Vars{"kubeconfig of token": &f.Kubeconfig, "dry-run": &f.dryRun})
}

const adminConf = config.KubernetesDir + "/admin.conf"

// Access searches for a kubeconfig where kubeadm does (v1.37,
// cmd/util/cmdutil.go).
func (f *AccessFlags) Access() app.Access {
	a := app.Access{DryRun: f.dryRun}
	switch {
	case f.Kubeconfig != "":
		a.Kubeconfigs = []string{f.Kubeconfig}
	case os.Getenv("KUBECONFIG") != "":
		a.Kubeconfigs = append(filepath.SplitList(os.Getenv("KUBECONFIG")), adminConf)
	default:
		if home, err := os.UserHomeDir(); err == nil {
			a.Kubeconfigs = append(a.Kubeconfigs, filepath.Join(home, ".kube", "config"))
		}
		a.Kubeconfigs = append(a.Kubeconfigs, adminConf)
	}
	for i, file := range a.Kubeconfigs {
		a.Kubeconfigs[i] = Absolute(file)
	}
	return a
}

// Load reads a configuration file. Under the name kubeadm, unknown fields are warnings.
func (h *Program) Load(file string, complete ...func(*kubeadm.Documents)) (*kubeadm.Documents, error) {
	data, err := h.ReadInput(file)
	if err != nil {
		return nil, err
	}
	if h.Kubeadm {
		return kubeadm.LoadLenient(Name(file), data, complete...)
	}
	return kubeadm.Load(Name(file), data, complete...)
}

// InitFile reads the init configuration of a file and shows the warnings.
func (h *Program) InitFile(file string, r render.Renderer) (*config.Init, error) {
	docs, err := h.InitDocuments(file)
	if err != nil {
		return nil, err
	}
	Warn(r, docs.Warnings...)
	return docs.Init, nil
}

// InitDocuments reads a configuration file for init.
func (h *Program) InitDocuments(file string) (*kubeadm.Documents, error) {
	docs, err := h.Load(file, func(docs *kubeadm.Documents) {
		if h.Kubeadm {
			docs.Join = nil // kubeadm does not validate what only join uses
		}
	})
	if err == nil && docs.Init == nil {
		return nil, Lacks(file, "neither an InitConfiguration nor a ClusterConfiguration", "init")
	}
	return docs, err
}

// Lacks is the fault of a file without a configuration for the command.
func Lacks(file, what, command string) error {
	return Usage(Name(file)+" has "+what, "start from the output of: hactl config print "+command+"-defaults")
}

// Name returns the name of a file in messages.
func Name(file string) string {
	if file == "-" {
		return "standard input"
	}
	return file
}

// NodeKubeconfig adds --kubeconfig to a command that runs on a control-plane
// node and always uses that node's cluster, not the user's own kubeconfig.
func NodeKubeconfig(c *cobra.Command, value *string) {
	Describe(c.Flags(), Vars{"kubeconfig of node remove": value})
}

// With returns the use cases with a storage.
func (h *Program) With(s app.S3) *app.App {
	s.CAFile, s.CredentialsFile = Absolute(s.CAFile), Absolute(s.CredentialsFile)
	return h.App.WithS3(s)
}
