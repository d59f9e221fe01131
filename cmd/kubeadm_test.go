package cmd

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/app/upgrade"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/testing/goldentest"
	"github.com/hactl/hactl/phases/certs/renewal"
)

// surface returns the command line of kubeadm v1.37.1, one command per line, as its
// help shows it: kubeadm token list : --output …
func surface(t *testing.T) []string {
	t.Helper()
	data, err := os.ReadFile("testdata/kubeadm-v1.37.1.txt")
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(data)), "\n")
}

// find returns the command, nil if it does not exist.
func find(root *cobra.Command, path string) *cobra.Command {
	c, rest, err := root.Find(strings.Fields(path)[1:])
	if err != nil || len(rest) > 0 {
		return nil
	}
	return c
}

// takes returns the flag of a command that takes it, nil if it does not.
func takes(c *cobra.Command, name string) *pflag.Flag {
	f := c.Flag(name)
	if f == nil || f.Hidden && c.HasParent() && c.Root().PersistentFlags().Lookup(name) == nil {
		return nil
	}
	return f
}

// TestKubeadmsCommandLine checks that hactl takes each command and flag of kubeadm, and that the
// manual lists those without an effect.
func TestKubeadmsCommandLine(t *testing.T) {
	root := newCommand(&cli.Program{Kubeadm: true})
	var b strings.Builder
	for _, line := range surface(t) {
		path, flags, _ := strings.Cut(line, " :")
		c := find(root, path)
		if c == nil {
			t.Errorf("%s is missing", path)
			continue
		}
		var noEffect []string
		for name := range strings.FieldsSeq(flags) {
			switch f := takes(c, name[2:]); {
			case f == nil:
				t.Errorf("%s lacks %s", path, name)
			case strings.Contains(f.Usage, "has no effect") || strings.HasPrefix(f.Usage, "accepted for"):
				noEffect = append(noEffect, name)
			}
		}
		if len(noEffect) > 0 {
			fmt.Fprintf(&b, "- `%s`: `%s`\n", path, strings.Join(noEffect, "` `"))
		}
	}
	page, err := os.ReadFile("../docs/kubeadm.md")
	if err != nil {
		t.Fatal(err)
	}
	list := regexp.MustCompile(`(?s)(<!-- Made by TestKubeadmsCommandLine\. -->\n).*(<!-- End\. -->)`)
	goldentest.Check(t, "../../docs/kubeadm.md", list.ReplaceAllString(string(page), "${1}\n"+strings.ReplaceAll(b.String(), "$", "$$")+"\n${2}"))
}

// Scripts look for these sentences, and for the key on the third line or the last.
func TestSentencesOfKubeadm(t *testing.T) {
	root := newCommand(&cli.Program{Kubeadm: true})
	const key = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
	for path, c := range map[string]struct {
		result render.Result
		want   string
	}{
		"kubeadm init": {&bootstrap.InitResult{}, "\nYour Kubernetes control-plane has initialized successfully!\n"},
		"kubeadm init phase upload-certs": {
			&bootstrap.InitResult{CertificateKey: key},
			"[upload-certs] Stored as a Secret in the Namespace kube-system\n[upload-certs] Using certificate key:\n" + key + "\n",
		},
		"kubeadm join":          {&bootstrap.Joined{}, "\nThis node has joined the cluster:\n"},
		"kubeadm upgrade apply": {&upgrade.UpgradeResult{Version: "v1.37.1"}, `[upgrade] SUCCESS! A control plane node of your cluster was upgraded to "v1.37.1".`},
	} {
		var b strings.Builder
		if err := cli.AsKubeadm(find(root, path), c.result).Text(&b); err != nil || !strings.HasPrefix(b.String(), c.want) {
			t.Errorf("%s: %q (%v), want %q", path, b.String(), err, c.want)
		}
	}
	renewed := []renewal.Result{{Name: "apiserver", State: renewal.Renewed}, {Name: "super-admin.conf", State: renewal.Absent}}
	for want, result := range map[string]render.Result{
		"has initialized successfully!":    &bootstrap.InitResult{DryRun: &report.DryRun{}},
		"This node has joined the cluster": &bootstrap.Joined{DryRun: &report.DryRun{}},
		"certificate for serving the Kubernetes API renewed\nMISSING! certificate embedded in the kubeconfig file for the super-admin\n": &certs.RenewResult{Items: renewed},
	} {
		var b strings.Builder
		if err := cli.AsKubeadm(root, result).Text(&b); err != nil || !strings.Contains(b.String(), want) {
			t.Errorf("%q (%v), want %q", b.String(), err, want)
		}
	}
	var b strings.Builder
	if err := cli.AsKubeadm(find(root, "kubeadm join"), &bootstrap.Joined{ControlPlane: true}).Text(&b); err != nil || !strings.Contains(b.String(), "This node has joined the cluster and a new control plane instance was created:\n") {
		t.Errorf("%q (%v)", b.String(), err)
	}
}

// The exit codes are those of kubeadm's classes of errors.
func TestExitCodesOfKubeadm(t *testing.T) {
	invalid := &config.InvalidError{Problems: []config.Problem{{Path: "a", What: "is not valid"}}}
	for want, list := range map[faults.Code][]error{
		1:   {errors.New("failed"), cli.Usage("wrong flag"), faults.CodeUnsafe.Fault("refused", nil)},
		2:   {faults.CodePreflight.Fault("checks failed", nil)},
		3:   {invalid},
		130: {app.ErrInterrupted},
	} {
		for _, err := range list {
			if got := (&cli.Program{Kubeadm: true}).Explain(err).Code; got != want {
				t.Errorf("%v: %d, want %d", err, got, want)
			}
		}
	}
}
