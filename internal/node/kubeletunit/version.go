package kubeletunit

import (
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/hactl/hactl/internal/machine/linux"
)

// MaxSkew is how many minor versions a kubelet may be behind the API server
// (https://kubernetes.io/releases/version-skew-policy/).
const MaxSkew = 3

// Fits reports whether a kubelet may work with a control plane, by their versions.
func Fits(kubelet, controlPlane string) bool {
	k, err := version.ParseSemantic(kubelet)
	if err != nil {
		return false
	}
	c, err := version.ParseSemantic(controlPlane)
	return err == nil && k.Major() == c.Major() && k.Minor() <= c.Minor() && c.Minor()-k.Minor() <= MaxSkew
}

// HowToInstall returns the commands that replace a kubelet by another version, and leave the
// running one alone.
func HowToInstall(binary, wanted string) []string {
	if binary == OwnProgram {
		return []string{"hactl node prepare --replace-kubelet --kubernetes-version " + wanted}
	}
	return linux.HowToInstallKubelet(strings.TrimPrefix(wanted, "v"))
}
