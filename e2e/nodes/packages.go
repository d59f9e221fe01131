//go:build linux

package nodes

import "context"

// InstallPackages installs packages of Debian from the mirror of a bare lab, without those
// that they recommend. e2e/build/scripts/bare.sh lists what the mirror has.
func (n *Node) InstallPackages(ctx context.Context, packages ...string) error {
	const script = `apt-get -q update
		DEBIAN_FRONTEND=noninteractive apt-get -q install -y --no-install-recommends "$@"`
	_, err := n.Run(ctx, append([]string{"sh", "-ec", script, "sh"}, packages...)...)
	return err
}
