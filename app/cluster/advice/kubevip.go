package advice

import (
	"path"
	"regexp"

	"github.com/hactl/hactl/config"
)

var plainFileName = regexp.MustCompile(`^[\w.-]+$`)

// CarryKubeVIP returns the steps with which the file gives each control plane the manifest that one host has.
// Manifest is that host's word.
func CarryKubeVIP(host, manifest string) []string {
	name := path.Base(manifest)
	if !plainFileName.MatchString(name) {
		name = "kube-vip.yaml"
	}
	manifest = path.Join(config.ManifestsDir, name)
	return []string{
		"save its manifest beside the cluster file: " + On(host, "cat "+manifest) + " > kube-vip.yaml",
		"then add this to files in the Hosts document: {from: kube-vip.yaml, to: " + manifest + ", role: control-plane}",
	}
}
