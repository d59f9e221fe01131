//go:build linux

// Package laptop gives a lab the machine on which an operator runs hactl cluster.
package laptop

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/hactl/hactl/e2e/nodes"
)

// Name is the laptop's name in the lab. It never joins a cluster.
const Name = "worker-99"

// SecondName is the name of the machine that AddSecond boots.
const SecondName = "worker-98"

// Add boots the laptop with hactl, and lets it log in to all other nodes.
func Add(ctx context.Context, lab *nodes.Lab, hactl string) (*nodes.Node, error) {
	hosts := lab.Nodes()
	laptop, err := lab.AddNode(ctx, Name)
	if err != nil {
		return nil, err
	}
	_, err = laptop.Run(ctx, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "/root/.ssh/id_ed25519")
	err = errors.Join(err, laptop.CopyTo(ctx, hactl, "/usr/local/bin/hactl", 0o755))
	for _, n := range hosts {
		err = errors.Join(err, Admit(ctx, lab, n))
	}
	return laptop, err
}

// AddSecond boots another operator's machine. It has hactl and the laptop's SSH settings, but
// nothing that a run has left on the laptop.
func AddSecond(ctx context.Context, lab *nodes.Lab, hactl string) (*nodes.Node, error) {
	settings, err := lab.Node(Name).Run(ctx, "tar", "-C", "/root", "-c", ".ssh")
	if err != nil {
		return nil, err
	}
	second, err := lab.AddNode(ctx, SecondName)
	if err != nil {
		return nil, err
	}
	if err := second.WriteFile(ctx, "/run/ssh.tar", settings.Stdout, 0o600); err != nil {
		return nil, err
	}
	_, err = second.Run(ctx, "tar", "-C", "/root", "-xf", "/run/ssh.tar")
	return second, errors.Join(err, second.CopyTo(ctx, hactl, "/usr/local/bin/hactl", 0o755))
}

// Admit exchanges the SSH keys of the laptop and a new or wiped node, and gives the node
// hactl's settings for this machine's kernel.
func Admit(ctx context.Context, lab *nodes.Lab, n *nodes.Node) error {
	const script = `keys=$(getent passwd "$2" | cut -d: -f6)/.ssh
		mkdir -p "$keys" /etc/hactl
		echo "$0" >>"$keys/authorized_keys"
		chown -R "$2" "$keys"
		[ -z "$1" ] || echo "ignore-preflight-errors: [$1]" >/etc/hactl/config.yaml
		systemctl is-active -q ssh || systemctl enable -q --now ssh
		cat /etc/ssh/ssh_host_ed25519_key.pub`
	laptop := lab.Node(Name)
	key, err := laptop.ReadFile(ctx, "/root/.ssh/id_ed25519.pub")
	if err != nil {
		return err
	}
	hostKey, err := n.Run(ctx, "sh", "-ec", script, string(key), lab.IgnoredChecks(), n.System().User())
	if err != nil {
		return err
	}
	_, err = laptop.Run(ctx, "sh", "-c", `echo "$0 $1" >>/root/.ssh/known_hosts`, n.Address().String(), string(hostKey.Stdout))
	return err
}

// Localize gives a file of docs/examples the addresses of the lab and, if it is bare, its mirrors,
// unless the file names them.
func Localize(lab *nodes.Lab, file string) string {
	pairs := []string{"10.0.0.100", nodes.SpareAddress.String()}
	for role, first := range map[string]int{"cp": 11, "worker": 21, "etcd": 31, "lb": 98} {
		for i := range 5 {
			address, _ := nodes.AddressOf(fmt.Sprintf("%s-%d", role, i+1)) // these names are valid
			pairs = append(pairs, fmt.Sprint("10.0.0.", first+i), address.String())
		}
	}
	if env := lab.MirrorEnv(); env != nil && !strings.Contains(file, "registryMirror:") {
		fields := strings.NewReplacer("HACTL_MIRROR=", "  mirror: ", "HACTL_REGISTRY_MIRROR=", "  registryMirror: ")
		pairs = append(pairs, "kind: Hosts\n", "kind: Hosts\nsoftware:\n"+fields.Replace(strings.Join(env, "\n"))+"\n")
	}
	return strings.NewReplacer(pairs...).Replace(file)
}
