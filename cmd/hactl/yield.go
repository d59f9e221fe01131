package main

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"time"

	systemd "github.com/coreos/go-systemd/v22/dbus"
	"github.com/godbus/dbus/v5"
)

const (
	lowWeight, usualWeight = 25, 100
	// yieldLimit bounds what busy pods can cost a look, whose checks have two seconds.
	yieldLimit = time.Second
	// managerLimit is how long the command waits for systemd.
	managerLimit = 200 * time.Millisecond
)

// ofLogin matches the control group of a login. A service or a container keeps its processes.
var ofLogin = regexp.MustCompile(`(?m)/(session-\w+\.scope|sshd?(@.*)?\.service)$`)

// yield gives this process a low share of a busy machine, for yieldLimit. A nice value would count only
// within its own control group, so it moves to a group beside that of the pods. Any failure is harmless.
func yield() {
	groups, _ := os.ReadFile("/proc/self/cgroup")
	if os.Geteuid() != 0 || !ofLogin.Match(groups) || !weighsGroups() {
		return
	}
	asked, done := context.WithTimeout(context.Background(), managerLimit)
	go func() {
		defer done()
		ctx, end := context.Background(), time.After(yieldLimit)
		conn, err := systemd.NewWithContext(ctx)
		if err != nil {
			return
		}
		defer conn.Close()
		scope := fmt.Sprintf("hactl-look-%d.scope", os.Getpid())
		const sender = 0 // which is right in any PID namespace
		_, _ = conn.StartTransientUnitContext(ctx, scope, "fail", []systemd.Property{
			systemd.PropSlice("-.slice"), systemd.PropPids(sender), weight(lowWeight),
			{Name: "CollectMode", Value: dbus.MakeVariant("inactive-or-failed")},
		}, nil)
		done()
		<-end
		_ = conn.SetUnitPropertiesContext(ctx, scope, true, weight(usualWeight))
	}()
	<-asked.Done()
}

func weight(value uint64) systemd.Property {
	return systemd.Property{Name: "CPUWeight", Value: dbus.MakeVariant(value)}
}

// weighsGroups reports whether the CPU controller is in use, as it is on a node. A weight would
// otherwise turn it on for all services.
func weighsGroups() bool {
	_, v2 := os.Stat("/sys/fs/cgroup/system.slice/cpu.weight")
	_, v1 := os.Stat("/sys/fs/cgroup/cpu/system.slice")
	return v2 == nil || v1 == nil
}
