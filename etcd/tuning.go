package etcd

import (
	"maps"
	"slices"
	"strings"

	"github.com/hactl/hactl/config/release"
)

// QuotaFlag sets the size at which a member makes the whole cluster refuse writes.
const QuotaFlag = "quota-backend-bytes"

// Tuning returns the settings that someone has given a member, and that its successor needs too, by
// the names of their flags. Command and environ are those of its process. Names, addresses and paths
// belong to one member, and are left out.
func Tuning(command, environ []string) map[string]string {
	settings := map[string]string{}
	for _, variable := range environ {
		name, value, _ := strings.Cut(variable, "=")
		if flag, isEtcds := strings.CutPrefix(name, "ETCD_"); isEtcds {
			settings[strings.ToLower(strings.ReplaceAll(flag, "_", "-"))] = value
		}
	}
	for i, word := range command {
		name, value, hasValue := strings.Cut(strings.TrimLeft(word, "-"), "=")
		switch {
		case !strings.HasPrefix(word, "-"):
		case hasValue:
			settings[name] = value
		case i+1 < len(command) && !strings.HasPrefix(command[i+1], "-"):
			settings[name] = command[i+1]
		default:
			settings[name] = "true"
		}
	}
	own := HostOf(settings["initial-advertise-peer-urls"])
	maps.DeleteFunc(settings, func(name, value string) bool {
		namesItself := own != "" && slices.ContainsFunc(strings.Split(value, ","), func(url string) bool { return HostOf(url) == own })
		return !IsTuning(name) || isUsual(name, value) || namesItself
	})
	return settings
}

// IsTuning reports whether members of one cluster can have the same value for a flag.
func IsTuning(flag string) bool {
	isPath := strings.HasSuffix(flag, "-file") || strings.HasSuffix(flag, "-dir") || flag == "log-outputs"
	isIdentity := flag == "name" || strings.HasPrefix(flag, "initial-") || strings.HasSuffix(flag, "client-cert-auth") ||
		strings.HasSuffix(flag, "-urls") && flag != "listen-metrics-urls"
	// The last three are no settings of a current etcd.
	return !isPath && !isIdentity && !slices.Contains([]string{"", "force-new-cluster", "enable-v2", "proxy", "unsupported-arch"}, flag)
}

// isUsual reports whether hactl or kubeadm gives every member that value.
func isUsual(flag, value string) bool {
	if flag == "listen-metrics-urls" {
		return value == link("http", "127.0.0.1", MetricsPort) || value == link("http", "::1", MetricsPort)
	}
	usual := map[string]string{"snapshot-count": "10000", "max-learners": value} // which depends on the topology
	for _, minor := range release.EtcdMinors() {
		maps.Copy(usual, release.Etcd(minor.Minor+".0").Flags())
	}
	return usual[flag] == value
}
