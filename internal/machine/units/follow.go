package units

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// updatePath starts updateService when the installed hactl changes.
	updatePath = "hactl-update.path"
	// quietTime is how long a file must stay the same to count as completely written.
	quietTime = 2 * time.Second
)

// watch installs the units that update the services when the file source changes. They
// run Program, which checks who can write source before it runs that.
func watch(ctx context.Context, h host.Host, source string) error {
	const (
		comment     = "# Written by hactl with its first service, and removed with the last."
		description = "Update hactl's services when hactl is updated"
	)
	service, err := Service{
		Once: true, Comment: comment, Description: description,
		Documentation: "https://github.com/hactl/hactl/blob/main/docs/services.md",
		Command:       []string{Program, "services", "follow", source},
		Unit:          []Setting{{Name: "StartLimitIntervalSec", Value: "0"}},
		Service:       []Setting{{Name: "TimeoutStartSec", Value: "1h"}},
		Sandbox:       Sandbox{Strict: true, Write: []string{programDir, path.Clean(Dir), path.Dir(host.LockPath)}},
	}.Render()
	if err != nil {
		return err
	}
	trigger, err := file(comment,
		section{"Unit", []Setting{{Name: "Description", Value: description}}},
		section{"Path", []Setting{{Name: "PathChanged", Value: source}}},
		section{"Install", []Setting{{Name: "WantedBy", Value: "multi-user.target"}}})
	if err != nil {
		return err
	}
	clearFailure(ctx, h, updateService)
	files := []host.Content{{Path: Dir + updateService, Data: service}, {Path: Dir + updatePath, Data: trigger}}
	if runs, err := Runs(ctx, h, updatePath, files...); err != nil || runs {
		return err
	}
	for _, f := range files {
		if err := h.WriteFile(ctx, f.Path, f.Data, 0o644); err != nil {
			return err
		}
	}
	return Restart(ctx, h.Services(), updatePath)
}

// FollowPhase lets the hactl in the file source update the services, once it is completely
// written. If the file is gone, does not run, or can be changed by other users, the services
// keep their copy.
func FollowPhase(source string) workflow.Phase[Machine] {
	return workflow.Phase[Machine]{
		Name: "follow", Title: "let " + source + " update the services",
		Apply: func(ctx context.Context, m *Machine) error { return follow(ctx, m.Host, source) },
	}
}

func follow(ctx context.Context, h host.Host, source string) error {
	state := func() string {
		info, _ := h.Stat(ctx, source) // a missing file has a state, too
		return fmt.Sprint(info)
	}
	last, since := state(), time.Now()
	check := func(ctx context.Context) (bool, string, error) {
		if now := state(); now != last {
			last, since = now, time.Now()
		}
		if time.Since(since) < quietTime {
			return false, "", nil
		}
		err := runUpdate(ctx, h, source)
		if state() != last { // systemd reports no change while this service runs
			return false, "it has changed again", nil
		}
		return err == nil, "", err
	}
	return wait.For(ctx, time.Hour, wait.Condition{What: source + " is completely written", Check: check})
}

func runUpdate(ctx context.Context, h host.Host, source string) error {
	const kept = "the services keep the previous hactl"
	switch err := RootOnly(ctx, h, source); {
	case errors.Is(err, fs.ErrNotExist):
		workflow.Warn(ctx, source+" is gone: "+kept)
		return nil
	case err != nil:
		return faults.CodeUnsafe.Fault(kept+", because other users can change "+source, err,
			"if you trust the file: chown root: "+source+" && chmod 755 "+source)
	}
	if _, err := h.Exec(ctx, source, "services", "update"); err != nil {
		return faults.CodeFailed.Fault(source+" could not update the services", err,
			"install it again, or see why: "+source+" services update")
	}
	return nil
}
