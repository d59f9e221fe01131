package etcdmember

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/node/nodefiles"
)

// podWith returns a member that sees the machine's /outside as /inside.
func podWith(flags string, variables ...corev1.EnvVar) Member {
	disk := corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/outside"}}
	return OfPod(&corev1.Pod{Spec: corev1.PodSpec{
		Containers: []corev1.Container{{
			Command:      strings.Fields("etcd " + flags),
			Env:          variables,
			VolumeMounts: []corev1.VolumeMount{{Name: "disk", MountPath: "/inside"}},
		}},
		Volumes: []corev1.Volume{{Name: "disk", VolumeSource: disk}},
	}})
}

func unitWith(flags string) Member { return OfUnit([]byte(unitOf(flags))) }

func TestFlag(t *testing.T) {
	variable := corev1.EnvVar{Name: "ETCD_DATA_DIR", Value: "/env"}
	for name, c := range map[string]struct {
		reason     string
		member     Member
		flag, want string
	}{
		"Zero":            {"no flag is set", Member{}, "name", ""},
		"UnitTwice":       {"the last counts", unitWith("--name=a --name=b"), "name", "b"},
		"UnitSeparate":    {"both forms count", unitWith("--name a"), "name", "a"},
		"PodTwice":        {"the last counts", podWith("--name=a --name=b"), "name", "b"},
		"PodSeparate":     {"both forms count", podWith("--name a"), "name", "a"},
		"Variable":        {"it stands in for the flag", podWith("", variable), "data-dir", "/env"},
		"OtherVariable":   {"it is for another flag", podWith("", variable), "name", ""},
		"FlagAndVariable": {"the flag counts", podWith("--data-dir=/flag", variable), "data-dir", "/flag"},
		"MountedData":     {"the data is on the machine", podWith("--data-dir=/inside/a"), "data-dir", "/outside/a"},
		"MountedLog":      {"the log is on the machine", podWith("--wal-dir=/inside/a"), "wal-dir", "/outside/a"},
		"MountedOther":    {"other paths stay as they are", podWith("--key-file=/inside/a"), "key-file", "/inside/a"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := c.member.Flag(c.flag); got != c.want {
				t.Errorf("%s: got %q, want %q", c.reason, got, c.want)
			}
		})
	}
}

func TestNameAndPeerURL(t *testing.T) {
	m := unitWith("--name=a --initial-advertise-peer-urls=https://10.0.0.11:2380")
	if m.Name() != "a" || m.PeerURL() != "https://10.0.0.11:2380" {
		t.Errorf("the member is %q at %q", m.Name(), m.PeerURL())
	}
}

func TestDirectories(t *testing.T) {
	type dirs struct{ Data, SeparateLog, Log string }
	for name, c := range map[string]struct {
		reason, flags string
		want          dirs
	}{
		"Usual":   {"no flag names a directory", "", dirs{"/var/lib/etcd", "", nodefiles.WAL("/var/lib/etcd")}},
		"Data":    {"the log follows the data", "--data-dir=/data", dirs{"/data", "", nodefiles.WAL("/data")}},
		"Log":     {"the data does not follow the log", "--wal-dir=/log", dirs{"/var/lib/etcd", "/log", "/log"}},
		"TwoDirs": {"each has its own", "--data-dir=/data --wal-dir=/log", dirs{"/data", "/log", "/log"}},
	} {
		t.Run(name, func(t *testing.T) {
			for _, m := range []Member{podWith(c.flags), unitWith(c.flags)} {
				if diff := cmp.Diff(c.want, dirs{m.DataDir(), m.SeparateLogDir(), m.LogDir()}); diff != "" {
					t.Errorf("%s: -want +got\n%s", c.reason, diff)
				}
			}
		})
	}
}
