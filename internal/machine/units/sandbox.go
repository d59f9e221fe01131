package units

import (
	"regexp"
	"slices"
)

// Sandbox is what a service may do although it runs as root. See systemd.exec(5).
type Sandbox struct {
	// Strict makes all file systems read-only to the service. Otherwise /usr, /boot,
	// /etc and the homes of users are.
	Strict bool
	// Write lists directories that the service may write to all the same, Hide those
	// that it may not even read. Directories that do not exist are ignored.
	Write, Hide []string
	// Restarts lets the service restart components of the control plane: it may change
	// files of other users and keep their owners, find and end their processes, and change
	// the packet filter.
	Restarts bool
	// Isolates lets the service run programs of other processes, such as that of an etcd in
	// a container, in network namespaces of their own.
	Isolates bool
}

// restartCapabilities are those of Sandbox.Restarts. Without CAP_SYS_PTRACE, root cannot see
// the sockets of a process that has other capabilities (ptrace(2)), and so finds no API server
// to drain. SystemCallFilter still forbids tracing.
const restartCapabilities = "CAP_DAC_OVERRIDE CAP_CHOWN CAP_FOWNER CAP_KILL CAP_NET_ADMIN CAP_NET_RAW CAP_SYS_PTRACE"

// homeSetting protects the home directories, unless the service writes to the top of them: of
// two rules for one path, systemd keeps the stricter.
func homeSetting(write []string) Setting {
	if slices.Contains(write, "/root") || slices.Contains(write, "/home") {
		return Setting{Name: "ProtectHome", Value: "no"}
	}
	return Setting{Name: "ProtectHome", Value: "read-only"}
}

// inTmp matches a word that names something in the temporary directories of the system.
var inTmp = regexp.MustCompile(`(^|=|://)(/var)?/tmp(/|$)`)

// tmpSetting gives the service writable temporary directories: its own, unless the command
// names something in those of the system.
func tmpSetting(command []string) Setting {
	if slices.ContainsFunc(command, inTmp.MatchString) {
		return Setting{Name: "ReadWritePaths", List: []string{"-/tmp", "-/var/tmp"}}
	}
	return Setting{Name: "PrivateTmp", Value: "yes"}
}

// settings returns the lines of the unit. The command may use files in the temporary
// directories of the system.
func (s Sandbox) settings(command []string) []Setting {
	system := "full"
	if s.Strict {
		system = "strict"
	}
	capabilities := "CAP_DAC_OVERRIDE CAP_NET_BIND_SERVICE" // files of other owners, and ports below 1024
	if s.Restarts {
		capabilities = restartCapabilities
	}
	namespaces := "yes"
	if s.Isolates { // SystemCallFilter still forbids mounts and the tracing of processes
		capabilities, namespaces = capabilities+" CAP_SYS_ADMIN CAP_SYS_PTRACE", "net"
	}
	list := []Setting{
		{Name: "NoNewPrivileges", Value: "yes"},
		{Name: "CapabilityBoundingSet", Value: capabilities},
		{Name: "ProtectSystem", Value: system},
		homeSetting(s.Write),
	}
	for _, paths := range []Setting{{Name: "ReadWritePaths", List: s.Write}, {Name: "InaccessiblePaths", List: s.Hide}} {
		paths.List = slices.Clone(paths.List)
		for i, p := range paths.List {
			paths.List[i] = "-" + p
		}
		if len(paths.List) > 0 {
			list = append(list, paths)
		}
	}
	list = append(list, tmpSetting(command))
	// systemd 239 ignores ProtectKernelLogs, which the capabilities and the filter also cover,
	// and RestrictSUIDSGID.
	for _, name := range []string{
		"PrivateDevices", "ProtectKernelTunables", "ProtectKernelModules", "ProtectKernelLogs", "ProtectControlGroups",
		"RestrictNamespaces", "RestrictRealtime", "RestrictSUIDSGID", "LockPersonality", "MemoryDenyWriteExecute",
	} {
		value := "yes"
		if name == "RestrictNamespaces" {
			value = namespaces
		}
		list = append(list, Setting{Name: name, Value: value})
	}
	return append(list,
		// Netlink lists the addresses of the host, Unix sockets reach systemd.
		Setting{Name: "RestrictAddressFamilies", Value: "AF_UNIX AF_INET AF_INET6 AF_NETLINK"},
		Setting{Name: "SystemCallArchitectures", Value: "native"},
		Setting{Name: "SystemCallFilter", Value: "@system-service"},
		Setting{Name: "SystemCallErrorNumber", Value: "EPERM"})
}
