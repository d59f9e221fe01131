//go:build linux

package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

func newCheck() *cobra.Command {
	return &cobra.Command{
		Use:   "check",
		Short: "Check that this machine can run a lab, and show what it would change",
		Args:  cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			missing, err := build.InspectHost(command.Context())
			changes, unfit := nodes.InspectMachine(command.Context())
			if err != nil || unfit != nil {
				return errors.Join(err, unfit)
			}
			packages := "no packages"
			if len(missing) > 0 {
				packages = strings.Join(missing, ", ") + " with apt-get"
			}
			out := command.OutOrStdout()
			fmt.Fprintf(out, "The lab can run on this machine, and will install %s.\n", packages)
			fmt.Fprintln(out, "Debian and Kubernetes for its nodes go into a cache directory: see e2e/README.md.")
			for _, change := range changes {
				fmt.Fprintf(out, "Until it is taken down, it will %s.\n", change)
			}
			fmt.Fprintln(out, "The kernel loads the modules for overlays, bridges and packet filters that it lacks, and keeps them.")
			err = nodes.CheckSpace()
			if err != nil {
				fmt.Fprintln(command.ErrOrStderr(), "Warning:", err)
			}
			return nil
		},
	}
}
