package cmd

import (
	"strings"

	"github.com/spf13/pflag"

	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/internal/textfile"
)

// sourceFlags say where the software of a machine comes from.
type sourceFlags struct {
	mirror, registryMirror, checksumFile string
	software, ports, routes              []string
	openFirewall                         bool
	prepare                              bool // of init and join
}

func (f *sourceFlags) register(s *pflag.FlagSet) {
	cli.Describe(s, cli.Vars{"mirror": &f.mirror, "registry-mirror": &f.registryMirror, "checksum-file": &f.checksumFile, "open-firewall": &f.openFirewall, "software": &f.software})
	cli.Describe(s, cli.Vars{"open-port": &f.ports, "route-to-pods-from": &f.routes})
}

// registerOptional also adds --prepare.
func (f *sourceFlags) registerOptional(s *pflag.FlagSet) {
	f.register(s)
	cli.Describe(s, cli.Vars{"prepare": &f.prepare})
}

func (f *sourceFlags) read(h *cli.Program) (bootstrap.Sources, error) {
	sources := bootstrap.Sources{Mirror: f.mirror, RegistryMirror: f.registryMirror, OpenFirewall: f.openFirewall, Software: strings.Join(f.software, ",")}
	sources.Ports = strings.Join(f.ports, ",")
	sources.Routes = strings.Join(f.routes, ",")
	if !strings.Contains(f.mirror, "://") {
		sources.Mirror = cli.Absolute(f.mirror)
	}
	if f.checksumFile == "" {
		return sources, nil
	}
	data, err := h.ReadInput(f.checksumFile)
	if err != nil {
		return sources, err
	}
	if sources.Checksums = strings.TrimSpace(string(textfile.Decode(data))); sources.Checksums == "" {
		return sources, cli.Usage(cli.Name(f.checksumFile)+" is empty", "fill it with the output of sha256sum for the release files")
	}
	return sources, nil
}

// readOptional returns nil without --prepare. The other flags are then refused on the command
// line; as settings, they are for other runs.
func (f *sourceFlags) readOptional(flags *pflag.FlagSet, h *cli.Program) (*bootstrap.Sources, error) {
	if f.prepare {
		sources, err := f.read(h)
		return &sources, err
	}
	for _, name := range []string{"mirror", "registry-mirror", "checksum-file", "open-firewall", "open-port", "software"} {
		if flags.Changed(name) && flags.Lookup(name).Annotations[cli.SettingSource] == nil {
			return nil, cli.Usage("--"+name+" has no effect without --prepare", "add --prepare, or leave it out")
		}
	}
	return nil, nil
}

// refuseIdleRoutes is for the commands in which --route-to-pods-from concerns only the firewall.
func (f *sourceFlags) refuseIdleRoutes(flags *pflag.FlagSet) error {
	const name = "route-to-pods-from"
	if f.openFirewall || !flags.Changed(name) || flags.Lookup(name).Annotations[cli.SettingSource] != nil {
		return nil
	}
	return cli.Usage("--"+name+" has no effect here without --open-firewall", "add --open-firewall, or leave it out",
		"to change the cluster's choice, run on a control plane: hactl node update flannel=VERSION --"+name+" RANGES")
}
