package etcdhost

import (
	"bytes"
	"context"
	"errors"
	"io/fs"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/templates/staticpod"
)

// unitHead is the first line of every unit that hactl writes.
const unitHead = "# Written by hactl etcd. What is to differ: systemctl edit " + etcdmember.UnitName

// unit is the unit file. The service is not of type notify: etcd reports that it
// is ready only when it has joined its cluster, and systemd would stop it if that
// took long.
func (t *Task) unit(ctx context.Context, in etcd.Initial) (data []byte, err error) {
	setup := t.setup()
	if setup.Version, err = t.Version(ctx); err != nil {
		return nil, err
	}
	return t.unitOf(staticpod.Command(t.Program, setup.Flags(in), t.tuning(ctx)))
}

func (t *Task) unitOf(command []string) ([]byte, error) {
	return units.Service{
		Comment: unitHead, Description: "Member of the etcd that Kubernetes clusters use",
		Documentation: "https://etcd.io/docs/",
		Command:       command, RestartSec: "1s",
		Unit:    []units.Setting{{Name: "StartLimitIntervalSec", Value: "0"}},
		Service: []units.Setting{{Name: "LimitNOFILE", Value: "65536"}},
		// Not strict: a drop-in of the user may name other directories.
		Sandbox: units.Sandbox{Write: []string{t.DataDir}},
	}.Render()
}

// UnitFlags returns the flags of the unit's command line, nil if the unit
// does not exist. It refuses a unit that hactl did not write.
func UnitFlags(ctx context.Context, files host.Files) (membership.Flags, error) {
	member, err := etcdmember.Unit().Read(ctx, files, etcdmember.UnitFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if !bytes.HasPrefix(member.Unit, []byte(unitHead+"\n")) {
		return nil, foreignUnit()
	}
	return member.Flag, nil
}

// startUnit writes the unit and restarts it.
func (t *Task) startUnit(ctx context.Context, in etcd.Initial) error {
	data, err := t.unit(ctx, in)
	if err != nil {
		return err
	}
	if err := units.Start(ctx, t.Host, etcdmember.UnitFile, data); err != nil {
		return unitFails(err)
	}
	return nil
}

func (t *Task) stopUnit(ctx context.Context) error {
	return units.Remove(ctx, t.Host, etcdmember.UnitFile)
}

// crashed returns why the member will not start, nil while it may.
func (t *Task) crashed(ctx context.Context) error {
	if t.Runtime != Systemd || t.Imagined {
		return nil
	}
	return crashlog.ServiceCrashed(ctx, t.Host, "etcd", etcdmember.UnitName, 0, maxRestarts)
}

// maxRestarts is how often a member may end before it counts as broken.
const maxRestarts = 3
