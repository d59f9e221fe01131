package linux

import (
	"context"
	"strings"

	"github.com/hactl/hactl/internal/port/host"
)

// A kernel setting has two spellings (sysctl.d(5)). Its name has dots between the parts, and slashes
// for the dots within a part: net.ipv4.conf.eth0/7.rp_filter. Its key is the other way round:
// net/ipv4/conf/eth0.7/rp_filter. The functions of this file accept both.

// sysctlLimit is how much of a setting's value is read.
const sysctlLimit = 1 << 20

// SysctlName returns the spelling with dots.
func SysctlName(setting string) string { return separatedBy('.', setting) }

// SysctlKey returns the spelling with slashes.
func SysctlKey(setting string) string { return separatedBy('/', setting) }

// separatedBy goes by the first separator, which tells the spellings apart.
func separatedBy(separator byte, setting string) string {
	first := strings.IndexAny(setting, "./")
	if first < 0 || setting[first] == separator {
		return setting
	}
	return strings.NewReplacer(".", "/", "/", ".").Replace(setting)
}

// SysctlPath returns the file of a setting, or the directory of a group of them.
func SysctlPath(setting string) string { return "/proc/sys/" + SysctlKey(setting) }

// SysctlValue returns a value with single blanks, where the kernel prints tabs.
func SysctlValue(text string) string { return strings.Join(strings.Fields(text), " ") }

// ReadSysctl returns the SysctlValue of a setting. The error is fs.ErrNotExist if the kernel lacks it.
func ReadSysctl(ctx context.Context, files host.Reader, setting string) (string, error) {
	text, err := files.ReadHead(ctx, SysctlPath(setting), sysctlLimit)
	return SysctlValue(string(text)), err
}
