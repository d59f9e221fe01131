package cli

import (
	"strings"

	"github.com/spf13/pflag"

	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config/textfile"
)

// SourceFlags say where the software of a machine comes from.
type SourceFlags struct {
	Mirror, ChecksumFile string
	Software, Routes     []string

	registryMirror string
	ports          []string
	openFirewall   bool
	prepare        bool // of init and join
}

// Register adds all the flags. A command that takes only some binds the exported fields itself.
func (f *SourceFlags) Register(s *pflag.FlagSet) {
	Describe(s, Vars{
		"mirror": &f.Mirror, "registry-mirror": &f.registryMirror, "checksum-file": &f.ChecksumFile, "software": &f.Software,
		"open-firewall": &f.openFirewall, "open-port": &f.ports, "route-to-pods-from": &f.Routes,
	})
}

// RegisterOptional also adds --prepare.
func (f *SourceFlags) RegisterOptional(s *pflag.FlagSet) {
	f.Register(s)
	Describe(s, Vars{"prepare": &f.prepare})
}

// Read returns what the flags say, with the content of the file of checksums.
func (f *SourceFlags) Read(h *Program) (bootstrap.Sources, error) {
	sources := bootstrap.Sources{Mirror: f.Mirror, RegistryMirror: f.registryMirror, OpenFirewall: f.openFirewall}
	sources.Software = strings.Join(f.Software, ",")
	sources.Ports = strings.Join(f.ports, ",")
	sources.Routes = strings.Join(f.Routes, ",")
	if !strings.Contains(f.Mirror, "://") {
		sources.Mirror = Absolute(f.Mirror)
	}
	if f.ChecksumFile == "" {
		return sources, nil
	}
	data, err := h.ReadInput(f.ChecksumFile)
	if err != nil {
		return sources, err
	}
	if sources.Checksums = strings.TrimSpace(string(textfile.Decode(data))); sources.Checksums == "" {
		return sources, Usage(Name(f.ChecksumFile)+" is empty", "fill it with the output of sha256sum for the release files")
	}
	return sources, nil
}

// ReadOptional returns nil without --prepare. The other flags are then refused on the command
// line; as settings, they are for other runs.
func (f *SourceFlags) ReadOptional(flags *pflag.FlagSet, h *Program) (*bootstrap.Sources, error) {
	if f.prepare {
		sources, err := f.Read(h)
		return &sources, err
	}
	for _, name := range []string{"mirror", "registry-mirror", "checksum-file", "open-firewall", "open-port", "software"} {
		if flags.Changed(name) && flags.Lookup(name).Annotations[SettingSource] == nil {
			return nil, Usage("--"+name+" has no effect without --prepare", "add --prepare, or leave it out")
		}
	}
	return nil, nil
}

// RefuseIdleRoutes is for the commands in which --route-to-pods-from concerns only the firewall.
func (f *SourceFlags) RefuseIdleRoutes(flags *pflag.FlagSet) error {
	const name = "route-to-pods-from"
	if f.openFirewall || !flags.Changed(name) || flags.Lookup(name).Annotations[SettingSource] != nil {
		return nil
	}
	return Usage("--"+name+" has no effect here without --open-firewall", "add --open-firewall, or leave it out",
		"to change the cluster's choice, run on a control plane: hactl node update flannel=VERSION --"+name+" RANGES")
}
