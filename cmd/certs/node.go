package certs

import (
	"net/netip"

	"github.com/spf13/pflag"

	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/internal/faults"
)

// certsFlags select the certificates, and the node that they are for.
type certsFlags struct {
	certs.Node
	config, address string
}

func (f *certsFlags) register(s *pflag.FlagSet) {
	cli.Describe(s, cli.Vars{"config": &f.config, "cert-dir of certs": &f.CertDir})
}

// registerNode adds the flags of commands that verify certificates for a node.
func (f *certsFlags) registerNode(s *pflag.FlagSet) {
	f.register(s)
	cli.Describe(s, cli.Vars{
		"node-name of certs": &f.Name, "apiserver-advertise-address of certs": &f.address, "ca-cert-hash": &f.Pins,
		"external-ca": &f.ExternalCA,
	})
}

// input parses the flags and reads the configuration.
func (f *certsFlags) input(h *cli.Program, r render.Renderer) (in certs.Node, err error) {
	in = f.Node
	in.CertDir = cli.Absolute(in.CertDir)
	if in.Pins, err = cli.ParsePins(in.Pins, "copy it from the join command, or ask a control plane: hactl token create --print-join-command"); err != nil {
		return in, err
	}
	if f.address != "" {
		if in.Address, err = netip.ParseAddr(f.address); err != nil {
			return in, &faults.Fault{
				What: "--apiserver-advertise-address is not an address", Why: err,
				Fixes: faults.Words("write it as 10.0.0.12"), Exit: faults.CodeUsage,
			}
		}
	}
	if f.config != "" {
		in.Config, err = h.InitFile(f.config, r)
	}
	return in, err
}
