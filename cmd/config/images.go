package config

import (
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
)

func newImages(h *cli.Program) *cobra.Command {
	return cli.Group("images", "List or pull the images of a control-plane node", newImagesList(h), newImagesPull(h))
}

// imageFlags select the images.
type imageFlags struct {
	init  config.Init
	file  string
	gates string

	docs *kubeadm.Documents // what --config holds; nil without it
}

func (f *imageFlags) register(s *pflag.FlagSet) {
	cli.Describe(s, cli.Vars{
		"config": &f.file, "image-repository": &f.init.Cluster.ImageRepository,
		"kubernetes-version": &f.init.Cluster.Version, "feature-gates": &f.gates,
	})
}

// input returns the configuration from the file or the flags, and warnings about it.
func (f *imageFlags) input(flags *pflag.FlagSet, h *cli.Program) (*config.Init, []string, error) {
	if f.file == "" {
		p := &cli.Parser{}
		f.init.Cluster.FeatureGates = p.Gates("--feature-gates", f.gates)
		if len(p.Problems) > 0 {
			return nil, nil, &config.InvalidError{Problems: p.Problems}
		}
		return &f.init, nil, nil
	}
	unused, err := cli.RefuseWithConfig(flags, "cri-socket")
	if err != nil {
		return nil, nil, err
	}
	if f.docs, err = h.InitDocuments(f.file); err != nil {
		return nil, nil, err
	}
	c := f.docs.Init
	if flags.Changed("cri-socket") {
		c.Node.CRISocket = cli.WithFile(flags, "cri-socket", config.SocketURL(f.init.Node.CRISocket), c.Node.CRISocket, &unused)
	}
	return c, slices.Concat(unused, f.docs.Warnings), nil
}

func newImagesList(h *cli.Program) *cobra.Command {
	f := &imageFlags{}
	c := &cobra.Command{
		Use:     "list",
		Short:   "List the images that a control-plane node needs",
		Example: "  hactl config images list --kubernetes-version v1.37.1",
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			in, warnings, err := f.input(c.Flags(), h)
			if err != nil {
				return nil, err
			}
			list, further, err := bootstrap.Images(c.Context(), h.App, in)
			for _, w := range slices.Concat(warnings, further) {
				cli.Lines(c, h, r)(cli.ConfigWarning(w))
			}
			return images{list}, cli.Placed(err, f.docs)
		}),
	}
	f.register(c.Flags())
	cli.Describe(c.Flags(), cli.Vars{"allow-missing-template-keys": new(bool), "show-managed-fields": new(bool)})
	return c
}

// images is the result of config images list.
type images struct {
	Images []string `json:"images"`
}

// Objects is kubeadm's object.
func (i images) Objects() []any {
	return []any{map[string]any{"kind": "Images", "apiVersion": cli.KubeadmOutput, "images": i.Images}}
}

// Text writes one image per line.
func (i images) Text(w io.Writer) error {
	_, err := io.WriteString(w, strings.Join(i.Images, "\n")+"\n")
	return err
}

func newImagesPull(h *cli.Program) *cobra.Command {
	f := &imageFlags{}
	var named bootstrap.NamedImages
	c := &cobra.Command{
		Use:     "pull",
		Short:   "Pull the images that a control-plane node needs",
		Long:    "Pull the images that a control-plane node needs, in parallel.\n",
		Example: "  hactl config images pull --config cluster.yaml",
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			in, warnings, err := f.input(c.Flags(), h)
			if err != nil {
				return nil, err
			}
			cli.Warn(r, warnings...)
			if named.Fallback != "" && len(named.Images) == 0 {
				return nil, cli.Usage("--fallback needs --image", "name the image that it stands in for")
			}
			if len(named.Images) > 0 {
				list, err := bootstrap.PullNamedImages(c.Context(), h.App, config.SocketURL(in.Node.CRISocket), named, r.Event)
				return images{list}, err
			}
			list, err := bootstrap.PullImages(c.Context(), h.App, in, r.Event)
			return images{list}, cli.Placed(err, f.docs)
		}),
	}
	f.register(c.Flags())
	cli.Describe(c.Flags(), cli.Vars{
		"cri-socket": &f.init.Node.CRISocket, "image of images pull": &named.Images, "fallback of images pull": &named.Fallback,
	})
	return c
}
