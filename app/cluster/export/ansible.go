package export

import (
	"bytes"
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/shell"
)

//go:embed workers.yaml
var playbook string

// BinaryPrefix and an architecture are the name under which the playbook looks for hactl.
const BinaryPrefix = "files/hactl-"

type group struct {
	Vars     *clusterVars        `yaml:"vars,omitempty"`
	Hosts    map[string]hostVars `yaml:"hosts,omitempty"`
	Children map[string]group    `yaml:"children,omitempty"`
}

type clusterVars struct {
	User        string     `yaml:"ansible_user,omitempty"`
	SSHArgs     string     `yaml:"ansible_ssh_common_args,omitempty"`
	Endpoint    string     `yaml:"hactl_endpoint"`
	Join        *yaml.Node `yaml:"hactl_join"`
	JoinFlags   []string   `yaml:"hactl_join_flags"`
	SourceFlags []string   `yaml:"hactl_source_flags"`
	Files       []copied   `yaml:"hactl_files"`
}

type copied struct {
	From, To string
	Mode     string `yaml:"mode,omitempty"`
}

type hostVars struct {
	Host string     `yaml:"ansible_host"`
	Port string     `yaml:"ansible_port,omitempty"`
	User string     `yaml:"ansible_user,omitempty"`
	Join *yaml.Node `yaml:"hactl_join,omitempty"`
}

// Ansible returns an inventory with kubespray's group names, a playbook and the workers' files,
// by their names. None has a token.
func Ansible(s *spec.Spec) (map[string][]byte, error) {
	files := map[string][]byte{"workers.yaml": []byte(playbook)}
	vars := &clusterVars{User: s.SSH.User, Endpoint: Endpoint(s).String(), JoinFlags: joinFlags(s), SourceFlags: s.SourceFlags()}
	if s.SSH.ConfigFile != "" {
		file, err := filepath.Abs(s.SSH.ConfigFile)
		if err != nil {
			return nil, err
		}
		vars.SSHArgs = shell.Quote("-F", file)
	}
	for i, f := range s.FilesOf(anyWorker()) {
		name := fmt.Sprintf("file-%d", i+1)
		entry := copied{From: name, To: f.To}
		if f.Mode != 0 {
			entry.Mode = fmt.Sprintf("%04o", f.Mode)
		}
		files["files/"+name], vars.Files = f.Content, append(vars.Files, entry)
	}
	groups, err := groupsOf(s)
	if err != nil {
		return nil, err
	}
	if vars.Join, err = joinOf(s, anyWorker()); err != nil {
		return nil, err
	}
	var inventory yaml.Node
	if err := inventory.Encode(map[string]group{"all": {Vars: vars, Children: groups}}); err != nil {
		return nil, err
	}
	keepLiteral(&inventory)
	var text bytes.Buffer
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	err = errors.Join(encoder.Encode(&inventory), encoder.Close())
	files["inventory.yaml"] = text.Bytes()
	return files, err
}

func groupsOf(s *spec.Spec) (map[string]group, error) {
	groups := map[string]group{"k8s_cluster": {Children: map[string]group{"kube_control_plane": {}, "kube_node": {}}}}
	for name, role := range map[string]spec.Role{
		"kube_control_plane": spec.ControlPlane, "kube_node": spec.Worker, "etcd": spec.Etcd, "load_balancer": spec.LoadBalancer,
	} {
		groups[name] = group{Hosts: map[string]hostVars{}}
		for _, h := range s.Present(role) {
			vars, err := connection(h.Destination)
			if err == nil && role == spec.Worker {
				vars.Join, err = joinOf(s, h)
			}
			if err != nil {
				return nil, fmt.Errorf("%s: %w", h.Name, err)
			}
			groups[name].Hosts[h.Name] = vars
		}
	}
	if s.Cluster.Etcd.Local != nil {
		groups["etcd"] = group{Children: map[string]group{"kube_control_plane": {}}}
	}
	return groups, nil
}

// connection splits [USER@]HOST or ssh://[USER@]HOST[:PORT].
func connection(destination string) (hostVars, error) {
	if strings.HasPrefix(destination, "ssh://") {
		u, err := url.Parse(destination)
		u = cmp.Or(u, &url.URL{})
		return hostVars{Host: u.Hostname(), Port: u.Port(), User: u.User.Username()}, err
	}
	at := strings.LastIndex(destination, "@")
	return hostVars{Host: destination[at+1:], User: destination[:max(at, 0)]}, nil
}

// joinOf returns a JoinConfiguration without the discovery, which the playbook adds.
func joinOf(s *spec.Spec, h spec.Host) (*yaml.Node, error) {
	join := s.Join(h, spec.Invitation{})
	join.Discovery = config.Discovery{}
	data, err := kubeadm.EncodeJoin(join)
	if err != nil {
		return nil, err
	}
	var document yaml.Node
	if err := yaml.Unmarshal(data, &document); err != nil {
		return nil, err
	}
	return document.Content[0], nil
}

// keepLiteral marks the values that Ansible would otherwise evaluate as templates.
func keepLiteral(n *yaml.Node) {
	if n.Kind == yaml.ScalarNode && strings.Contains(n.Value, "{") {
		n.Tag = "!unsafe"
	}
	for _, child := range n.Content {
		keepLiteral(child)
	}
}
