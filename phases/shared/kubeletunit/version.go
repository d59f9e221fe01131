package kubeletunit

import (
	"strings"

	"k8s.io/apimachinery/pkg/util/version"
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
	number := strings.TrimPrefix(wanted, "v")
	return []string{
		// From Ubuntu 24.04 on, needrestart restarts services unless it is told to only list them.
		"with apt-get: NEEDRESTART_MODE=l apt-get install --allow-downgrades --allow-change-held-packages " +
			"kubelet='" + number + "-*' kubectl='" + number + "-*'",
		"with dnf: dnf install --disableexcludes=kubernetes kubelet-" + number + " kubectl-" + number,
	}
}
