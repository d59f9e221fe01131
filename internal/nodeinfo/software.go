package nodeinfo

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/hactl/hactl/internal/addons/podparts"
)

// UpdateFile exists from the first change of hactl node update until its end.
const UpdateFile = "/var/lib/hactl/update.json"

// The software whose version users can choose.
const (
	Containerd = "containerd"
	Runc       = "runc"
	CNIPlugins = "cni-plugins"
	Flannel    = "flannel"
	KubeRouter = "kube-router"
)

// oldest has the first release of each that works with hactl's configuration.
var oldest = map[string]string{Containerd: "v2.0.0", Runc: "v1.1.0", CNIPlugins: "v1.0.0", Flannel: "v0.25.0", KubeRouter: "v2.12.0"}

// Program is installed software.
type Program struct {
	// Version is "" if the program does not say.
	Version string `json:"version,omitempty"`
	// Foreign says that hactl has not installed it, and does not replace it.
	Foreign bool `json:"foreign,omitempty"`
}

// Versions are exact versions with a leading v, by the name of the software.
type Versions map[string]string

var exact = regexp.MustCompile(`^v\d+\.\d+\.\d+(-(rc|beta|alpha)\.\d+)?$`)

// Set adds a version, which may lack its v.
func (v Versions) Set(name, number string) error {
	number = "v" + strings.TrimPrefix(number, "v")
	parsed, err := version.ParseSemantic(number)
	switch first, known := oldest[name]; {
	case !known:
		return fmt.Errorf("%.80q is none of: %s", name, strings.Join(slices.Sorted(maps.Keys(oldest)), ", "))
	case err != nil || !exact.MatchString(number):
		return fmt.Errorf("%s needs an exact version, such as %s", name, first)
	case parsed.LessThan(version.MustParseSemantic(first)):
		return fmt.Errorf("hactl needs %s %s or later", name, first)
	}
	v[name] = number
	return nil
}

// ParseVersions reads entries of the form NAME=VERSION.
func ParseVersions(entries []string) (Versions, error) {
	v := Versions{}
	for _, entry := range entries {
		name, number, _ := strings.Cut(entry, "=")
		if v[name] != "" {
			return nil, fmt.Errorf("%s is named twice", name)
		}
		if err := v.Set(name, number); err != nil {
			return nil, err
		}
	}
	return v, nil
}

// OfHosts returns the versions without the pod network's, which belong to the cluster.
func (v Versions) OfHosts() Versions {
	own := maps.Clone(v)
	for _, part := range podparts.All() {
		delete(own, part.Name())
	}
	return own
}

// Entries returns the sorted input of ParseVersions.
func (v Versions) Entries() (list []string) {
	for _, name := range slices.Sorted(maps.Keys(v)) {
		list = append(list, name+"="+v[name])
	}
	return list
}
