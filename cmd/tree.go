package cmd

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/cmd/cli"
)

// Tree returns hactl's commands, for generating documentation. Use Execute to run them.
func Tree() *cobra.Command { return newCommand(&cli.Program{}) }
