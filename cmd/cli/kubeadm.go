package cli

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/app/upgrade"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
)

// Programs that run kubeadm read some of its output. Called as kubeadm, hactl prints
// that output; the facts are those of kubeadm v1.37.1 (cmd/kubeadm/app).
const (
	KubeadmName   = "kubeadm"
	KubeadmOutput = "output.kubeadm.k8s.io/v1alpha3"
)

// kubeadmCode returns kubeadm's exit code for an error: 2 for preflight checks, 3 for
// a configuration that is not valid, else 1 (util/error.go). An interrupted kubeadm
// has the code that a shell reports.
func kubeadmCode(err error, code faults.Code) faults.Code {
	var invalid *config.InvalidError
	switch {
	case code == faults.CodePreflight:
		return 2
	case code == faults.CodeUsage && errors.As(err, &invalid):
		return 3
	case code == faults.CodeInterrupted:
		return code
	}
	return 1
}

var ownCommand = regexp.MustCompile(`\bhactl (init|join|reset|token|certs|config|kubeconfig|etcd|lb|node|status|upgrade|completion|version)\b`)

// kubeadmWords changes the commands in a text to those that the user can run.
func kubeadmWords(s string) string { return ownCommand.ReplaceAllString(s, KubeadmName+" $1") }

// ofObjects are the commands for which kubeadm prints objects with --output.
var ofObjects = []string{"kubeadm certs check-expiration", "kubeadm config images list", "kubeadm token list", "kubeadm version"}

// runsPhases are the commands whose phases kubeadm shows on standard output.
// Programs that run a single phase read its result only.
var runsPhases = []string{"kubeadm init", "kubeadm join", "kubeadm reset", "kubeadm upgrade apply", "kubeadm upgrade node"}

// AsKubeadm returns a result whose text has the lines that programs look for.
func AsKubeadm(c *cobra.Command, result render.Result) render.Result {
	single := strings.Contains(c.CommandPath(), " phase ")
	switch r := result.(type) {
	case *bootstrap.InitResult:
		return initAsKubeadm{r, single}
	case *bootstrap.Joined:
		if !single {
			return joinAsKubeadm{r}
		}
	case *certs.RenewResult:
		return renewAsKubeadm{r, strings.HasSuffix(c.CommandPath(), " all") || slices.Contains(c.Flags().Args(), "all")}
	case *upgrade.UpgradeResult:
		if !single && strings.Contains(c.CommandPath(), " apply") {
			return upgradeAsKubeadm{r}
		}
	}
	return result
}

type initAsKubeadm struct {
	*bootstrap.InitResult
	single bool
}

// Text writes the sentence that scripts look for, or the certificate key on the
// third line and the last, where scripts look for it.
func (r initAsKubeadm) Text(w io.Writer) error {
	switch {
	case !r.single:
		if _, err := io.WriteString(w, "\nYour Kubernetes control-plane has initialized successfully!\n"); err != nil {
			return err
		}
	case r.DryRun == nil && r.CertificateKey != "" && r.Join == nil:
		_, err := fmt.Fprintf(w, "[upload-certs] Stored as a Secret in the Namespace kube-system\n[upload-certs] Using certificate key:\n%s\n", r.CertificateKey)
		return err
	}
	return r.InitResult.Text(w)
}

type joinAsKubeadm struct{ *bootstrap.Joined }

// Text writes the sentence that scripts look for.
func (r joinAsKubeadm) Text(w io.Writer) error {
	sentence := "This node has joined the cluster"
	if r.ControlPlane {
		sentence += " and a new control plane instance was created"
	}
	if _, err := fmt.Fprintf(w, "\n%s:\n", sentence); err != nil {
		return err
	}
	return r.Joined.Text(w)
}

type upgradeAsKubeadm struct{ *upgrade.UpgradeResult }

// Text writes the sentence that scripts look for.
func (r upgradeAsKubeadm) Text(w io.Writer) error {
	if r.DryRun == nil {
		if _, err := fmt.Fprintf(w, "[upgrade] SUCCESS! A control plane node of your cluster was upgraded to %q.\n\n", r.Version); err != nil {
			return err
		}
	}
	return r.UpgradeResult.Text(w)
}

// ChangeRoot makes dir the root of all paths of this process; "" changes nothing.
func ChangeRoot(dir string) error {
	if dir == "" {
		return nil
	}
	err := unix.Chroot(dir)
	if err == nil {
		err = unix.Chdir("/")
	}
	if err != nil {
		return faults.CodeUsage.Fault("cannot use "+dir+" as the root of all paths (--rootfs)", err,
			"run as root, and name the directory where the file system of the host is mounted")
	}
	return nil
}
