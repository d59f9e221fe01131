package units

import (
	"bytes"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/config/cmdline"
	"github.com/hactl/hactl/internal/port/host"
)

// migrate converts a unit that runs hactl from where the user started it: it gets program
// and today's sandbox. Only lines that are still as hactl wrote them change, so manual
// changes stay.
func migrate(name string, data []byte, program string) []byte {
	command, text := cmdline.OfUnit(data), string(data)
	replace := func(old Setting, with ...Setting) {
		text = strings.Replace(text, "\n"+lines(old), "\n"+lines(with...), 1)
	}
	text = strings.Replace(text, "\nExecStart="+quote(command[0])+" ", "\nExecStart="+quote(program)+" ", 1)

	hadSharedTmp := slices.ContainsFunc(command, func(w string) bool { return strings.Contains(w, "/tmp/") })
	command[0] = program
	if tmp := tmpSetting(command); hadSharedTmp && !strings.Contains(text, "\nPrivateTmp=") && !strings.Contains(text, lines(tmp)) {
		next := Setting{Name: "PrivateDevices", Value: "yes"}
		replace(next, tmp, next)
	}
	switch dir := strings.Join(Values(data, "directory"), ""); {
	case name == certsService:
		const before = "CAP_DAC_OVERRIDE CAP_CHOWN CAP_FOWNER CAP_KILL CAP_NET_ADMIN CAP_NET_RAW"
		replace(Setting{Name: "CapabilityBoundingSet", Value: before},
			Setting{Name: "CapabilityBoundingSet", Value: restartCapabilities})
	case name == snapshotsService && path.IsAbs(dir) && path.Dir(dir) != "/var/lib/hactl":
		replace(Setting{Name: "ReadWritePaths", List: []string{"-" + path.Dir(dir), "-/run"}},
			Setting{Name: "ReadWritePaths", List: []string{"-" + dir, "-/run"}})
		if !strings.Contains(text, "\nRequiresMountsFor=") {
			after := Setting{Name: "After", Value: "network-online.target kubelet.service"}
			replace(after, after, Setting{Name: "RequiresMountsFor", List: []string{dir}})
		}
	}
	replace(homeSetting(nil), homeSetting(append(Values(data, "directory"), Values(data, "metrics-dir")...)))
	return []byte(text)
}

// shortenJitter converts the timer of the renewal from the delays of earlier releases, by which each boot
// postponed it.
func shortenJitter(timer []byte) []byte {
	for _, old := range []string{"daily\nRandomizedDelaySec=12h\n", "hourly\nRandomizedDelaySec=30min\n"} {
		calendar, _, _ := strings.Cut(old, "\n")
		timer = bytes.Replace(timer, []byte(old), []byte(calendar+"\nRandomizedDelaySec=10min\n"), 1)
	}
	return timer
}

// equivalent reports whether a file has the wanted content, or is a unit that lacks only
// its migration. That is not a manual change, and must not block a rollout.
func equivalent(have []byte, want host.Content) bool {
	if bytes.Equal(have, want.Data) || path.Base(want.Path) == certsTimer && bytes.Equal(shortenJitter(have), want.Data) {
		return true
	}
	command := cmdline.OfUnit(have)
	return len(command) > 0 && command[0] != Program &&
		bytes.Equal(migrate(path.Base(want.Path), have, command[0]), want.Data)
}

// lines renders settings whose values come from a unit file, and so are valid.
func lines(settings ...Setting) string {
	var b strings.Builder
	for _, s := range settings {
		value, _ := s.text()
		b.WriteString(s.Name + "=" + value + "\n")
	}
	return b.String()
}
