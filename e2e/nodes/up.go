//go:build linux

package nodes

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/hactl/hactl/e2e/build"
)

// killSignal ends a process in any case.
const killSignal = syscall.SIGKILL

// Up creates a lab and boots all of its nodes at the same time. It first builds
// missing artifacts, which takes long on a machine's first run. Without Options.Keep,
// the lab ends with this process.
//
// It also removes the remains of labs whose process has crashed.
func Up(ctx context.Context, o Options) (*Lab, error) {
	o.Name = cmp.Or(o.Name, "lab")
	if o.Progress == nil {
		o.Progress = io.Discard
	}
	if err := checkName(o.Name); err != nil {
		return nil, err
	}
	names, err := o.plan()
	if err != nil {
		return nil, err
	}
	if o.Debian != 0 && !o.Bare {
		return nil, errors.New("only bare nodes can have another release of Debian")
	}
	ensure := build.Ensure
	if o.Bare {
		ensure = build.EnsureBare
	}
	if o.Artifacts != nil {
		ensure = func(context.Context, build.Options) (*build.Artifacts, error) { return o.Artifacts, nil }
	}
	wanted := build.Options{Progress: o.Progress, From: o.From, To: o.To, Debian: o.Debian}
	artifacts, err := ensure(ctx, wanted)
	if err != nil {
		return nil, err
	}
	if o.Bare && o.MoreSoftware {
		more, err := build.EnsureSoftware(ctx, wanted)
		if err != nil {
			return nil, err
		}
		artifacts.Mirror.Files = more.Files
	}
	if o.Bare && o.Images != "" {
		artifacts.Mirror.Images = o.Images
	}
	other, err := o.otherSystem(ctx, wanted, names, artifacts)
	if err != nil {
		return nil, err
	}
	upgrades, err := build.Upgrades(ctx, wanted)
	if err != nil {
		return nil, err
	}
	groups, err := findHierarchies()
	if err != nil {
		return nil, err
	}
	if err := sweep(ctx, groups); err != nil {
		return nil, err
	}
	unlock, err := lockLab(ctx, o.Name)
	if err != nil {
		return nil, err
	}
	defer unlock()
	if r, err := readRecord(o.Name); err == nil && r.Keeper.alive() {
		return nil, fmt.Errorf("lab %s is already running: take it down first", o.Name)
	}
	r := record{Name: o.Name, Keep: o.Keep, Patient: o.PatientBalancer, Debian: o.Debian, Nodes: names, Artifacts: *artifacts, Upgrades: upgrades}
	r.Network, r.Other = o.Network, other
	// Remove what a lab of this name left when the machine stopped.
	if err := removeLab(ctx, r, groups); err != nil {
		return nil, err
	}
	l := &Lab{name: o.Name, groups: groups, record: r}
	if err := l.start(ctx, o.Progress); err != nil {
		// Clean up even if ctx is done.
		return nil, errors.Join(err, removeLab(context.WithoutCancel(ctx), l.record, groups))
	}
	return l, nil
}

// start starts the keeper, the bridge and the nodes.
func (l *Lab) start(ctx context.Context, progress io.Writer) error {
	begin := time.Now()
	// The directory comes first: while it exists, no process reverts the settings.
	if err := os.MkdirAll(stateDir(l.name), 0o700); err != nil {
		return err
	}
	if err := l.groups.changeSettings(ctx, progress); err != nil {
		return err
	}
	if err := l.startKeeper(); err != nil {
		return err
	}
	if err := l.record.write(); err != nil {
		return err
	}
	for _, argv := range [][]string{
		{"ip", "link", "set", "lo", "up"},
		{"ip", "link", "add", bridge, "type", "bridge"},
		{"ip", "address", "add", gateway.String() + "/" + fmt.Sprint(subnet.Bits()), "dev", bridge},
		{"ip", "link", "set", bridge, "up"},
	} {
		if err := l.onNetwork(ctx, argv...); err != nil {
			return err
		}
	}
	if err := l.startMirror(ctx); err != nil {
		return err
	}
	for _, name := range l.record.Nodes {
		n, err := l.newNode(name)
		if err != nil {
			return err
		}
		l.nodes = append(l.nodes, n)
	}
	fmt.Fprintf(progress, "boot %d nodes\n", len(l.nodes))
	err := each(l.nodes, func(n *Node) error {
		if err := n.format(ctx); err != nil {
			return err
		}
		return n.Boot(ctx)
	})
	if err == nil {
		fmt.Fprintf(progress, "lab %s is up: %d nodes in %.1fs\n", l.name, len(l.nodes), time.Since(begin).Seconds())
	}
	return err
}

// startKeeper starts the keeper, which holds the lab's namespaces.
func (l *Lab) startKeeper() error {
	log, err := os.OpenFile(filepath.Join(stateDir(l.name), "keeper.log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	keeper := exec.Command(l.record.Artifacts.Keeper, "hold", stateDir(l.name))
	keeper.Stderr = log
	keeper.SysProcAttr = &syscall.SysProcAttr{
		Setsid:     true,
		Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWNET | syscall.CLONE_NEWIPC,
	}
	said, err := keeper.StdoutPipe()
	if err != nil {
		return err
	}
	if !l.record.Keep {
		watched, owner, err := os.Pipe()
		if err != nil {
			return err
		}
		defer watched.Close()
		keeper.Stdin, l.owner = watched, owner
	}
	if err := keeper.Start(); err != nil {
		return fmt.Errorf("start the keeper: %w", err)
	}
	if l.record.Keeper, err = findProcess(keeper.Process.Pid); err != nil {
		return err
	}
	line, err := bufio.NewReader(said).ReadString('\n')
	if err != nil {
		text, _ := os.ReadFile(log.Name())
		return fmt.Errorf("the keeper did not start: %w: %s", err, text)
	}
	if line != "ready\n" {
		return fmt.Errorf("unexpected output of the keeper: %q", line)
	}
	// Reap the keeper when it exits, so that it is not left as a zombie.
	go keeper.Wait()
	procs, err := l.groups.create(l.name, "keeper")
	if err != nil {
		return err
	}
	for _, file := range procs {
		if err := os.WriteFile(file, fmt.Append(nil, l.record.Keeper.PID), 0o644); err != nil {
			return fmt.Errorf("move the keeper to its control group: %w", err)
		}
	}
	return nil
}

// sweep removes labs whose owner has exited. Their keeper ended with it; a directory
// and empty control groups are left.
func sweep(ctx context.Context, groups hierarchies) error {
	all, err := labs()
	if err != nil {
		return err
	}
	for _, name := range all {
		unlock, err := tryLockLab(name)
		if errors.Is(err, syscall.EWOULDBLOCK) {
			continue // it is being started or removed
		}
		if err != nil {
			return err
		}
		r, err := readRecord(name)
		if err == nil && !r.Keep && !r.Keeper.alive() {
			err = removeLab(ctx, r, groups)
		}
		unlock()
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("remove the rest of lab %s: %w", name, err)
		}
	}
	return nil
}
