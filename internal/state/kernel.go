package state

// The files that give a kernel its modules and settings at each boot.
const (
	// The preparation of a machine writes these. The settings sort after 99-sysctl.conf, in which
	// hardened images turn forwarding off.
	PreparedModules     = "/etc/modules-load.d/hactl.conf"
	PreparedSysctls     = "/etc/sysctl.d/99-zz-hactl.conf"
	PreparedIPv6Sysctls = "/etc/sysctl.d/99-zz-hactl-ipv6.conf"

	// hactl node configure writes these. The settings sort after all others of hactl.
	ConfiguredModules = "/etc/modules-load.d/hactl-settings.conf"
	ConfiguredSysctls = "/etc/sysctl.d/99-zzz-hactl-settings.conf"

	// These keep what a repair has set on a machine that hactl has not prepared.
	RepairedModules = "/etc/modules-load.d/hactl-repair.conf"
	RepairedSysctls = "/etc/sysctl.d/99-zz-hactl-repair.conf"
)
