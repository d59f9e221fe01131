package cli

import (
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hactl/hactl/cmd/render"
)

// runsAsService reports whether this is the command line of one of hactl's units. A unit
// has all the flags that it needs, so a mistake in the settings must not stop it. Without
// these flags, a misspelled key could mean a wrong default, such as fewer snapshots.
func runsAsService(c *cobra.Command) bool {
	flags, isService := map[string][]string{
		"certs auto run":             nil,
		"etcd snapshot schedule run": {"directory", "every", "keep", "verify-every"},
		"lb agent run":               nil,
		"lb sync":                    {"bind-port", "check", "kubeconfig"},
		"node approve":               nil,
		"services follow":            nil,
		"services update":            nil,
	}[strings.TrimPrefix(c.CommandPath(), c.Root().Name()+" ")]
	return isService && !slices.ContainsFunc(flags, func(name string) bool { return !c.Flags().Changed(name) })
}

// applyServiceSettings is ApplySettings for a service: each mistake is only a warning.
func applyServiceSettings(c *cobra.Command, file string) (warnings []string) {
	ignore := func(err error) {
		if err != nil {
			warnings = append(warnings, "ignored: "+err.Error())
		}
	}
	v, err := loadSettings(file)
	ignore(err)
	ignore(knownSettings(c.Root(), v, file))
	v.AutomaticEnv()
	encryption := []string{"plain", "keyless", "passphrase-file", "recipient", "recipients-file"}
	chosen := slices.ContainsFunc(encryption, c.Flags().Changed)
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if !takesSetting(v, f) || chosen && slices.Contains(encryption, f.Name) {
			return
		}
		err := applySetting(c, v, f, file)
		if err == nil && f.Name == "output" {
			_, err = render.New(render.Options{Format: f.Value.String(), Out: io.Discard, Err: io.Discard, Terminal: Streams{}.width})
		}
		if _, isList := f.Value.(pflag.SliceValue); err != nil && !isList {
			_ = f.Value.Set(f.DefValue) // pflag leaves a zero after an invalid value
		}
		ignore(err)
	})
	return append(warnings, exposedSecrets(v, file)...)
}
