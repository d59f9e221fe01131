package cri

import (
	"encoding/json"
	"slices"
	"strings"
)

// readSettings adds what containerd shows of its configuration in a verbose status. The CRI does
// not define that format (containerd v1.7, pkg/cri/config/config.go).
func (s *Status) readSettings(info map[string]string) {
	var config struct {
		SandboxImage string
		CNI          struct {
			BinDir  string
			BinDirs []string
		}
		Containerd struct {
			DefaultRuntimeName string
			Runtimes           map[string]struct {
				RuntimeType string
				Options     struct{ SystemdCgroup bool }
			}
		}
	}
	_ = json.Unmarshal([]byte(info["config"]), &config)
	s.SandboxImage = config.SandboxImage
	if dirs := slices.DeleteFunc(append(config.CNI.BinDirs, config.CNI.BinDir), func(dir string) bool { return dir == "" }); len(dirs) > 0 {
		s.CNIDirs = strings.Join(dirs, ":")
	}
	if runc := config.Containerd.Runtimes[config.Containerd.DefaultRuntimeName]; runc.RuntimeType == "io.containerd.runc.v2" {
		s.ConfiguredDriver = "cgroupfs"
		if runc.Options.SystemdCgroup {
			s.ConfiguredDriver = "systemd"
		}
	}
}
