// Package look makes a command that only looks at a node cheap for that node. It imports nearly
// nothing, so that this happens before the initialization of the large libraries.
package look

import (
	"os"
	"runtime"
	"slices"
	"strings"
	"time"
)

// yieldLimit bounds what busy pods can cost a look, whose checks have two seconds.
const yieldLimit = time.Second

var commands = []string{"status", "node facts", "node changes", "node remember", "node support", "etcd status", "config print", "upgrade plan"}

// onlyLooks reports whether the arguments of hactl name such a command.
func onlyLooks(args []string) bool {
	first := slices.IndexFunc(args, func(arg string) bool { return !strings.HasPrefix(arg, "--output=") })
	line := strings.Join(args[max(first, 0):], " ") + " "
	return slices.ContainsFunc(commands, func(command string) bool { return strings.HasPrefix(line, command+" ") })
}

// Headroom delays each garbage collection by its size. Nothing touches its own pages. It is exported because no code reads it.
var Headroom []byte

func init() {
	if onlyLooks(os.Args[1:]) {
		runtime.GOMAXPROCS(1)
		Headroom = make([]byte, 12<<20)
		memberships, _ := os.ReadFile("/proc/self/cgroup") // only Linux has it
		time.AfterFunc(yieldLimit, yield("/sys/fs/cgroup", string(memberships)))
	}
}
