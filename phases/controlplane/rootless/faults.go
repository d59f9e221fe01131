package rootless

import (
	"fmt"
	"strings"

	"github.com/hactl/hactl/internal/faults"
)

func foreign(kind, name string, why error) error {
	return faults.CodeFailed.Fault(fmt.Sprintf("%s %s is not the one that the control plane runs with", kind, name), why,
		"if nothing else needs it, remove it, and run the same command again: "+kind+"del "+name,
		"or run the control plane as root: remove feature gate "+Gate)
}

func noFreeID(name string, r idRange) error {
	return faults.CodeFailed.Fault(fmt.Sprintf("no ID between %d and %d is free for %s", r.min, r.max, name), nil,
		"remove users or groups, or change SYS_UID_MIN, SYS_UID_MAX, SYS_GID_MIN and SYS_GID_MAX in "+limitsFile)
}

func locked(name string) error {
	return faults.CodeFailed.Fault("another program is changing "+name, fmt.Errorf("the lock %s.lock exists", name)).With(
		faults.Say("wait until it ends, and run the same command again"),
		faults.Here.Run("if the process with the ID in it does not exist", "rm "+name+".lock"))
}

func linked(name string, lines []string) error {
	return faults.CodeFailed.Fault(name+" is a symbolic link, which hactl does not replace", nil,
		"add these lines with the tool that writes its target: "+strings.Join(lines, "  "))
}
