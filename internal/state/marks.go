package state

import (
	"bytes"
	"net/netip"
	"path"
	"regexp"
	"strings"
	"time"

	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// These functions read the marks whose existence does not say all. Each reports whether the operation is open.

func readObject(r *reader, p *Pending) bool {
	_, found := decode[struct{}](r, p)
	return found
}

// ofThisNode is for marks that can outlast a reset: the node that was made since has nothing to do with them.
func ofThisNode(r *reader, p *Pending) bool {
	return r.exists(journal) && !r.written(p.Mark).Before(r.written(journal))
}

func readReset(r *reader, p *Pending) bool {
	mark, found := decode[struct {
		External bool `json:"externalEtcd"`
	}](r, p)
	if r.exists(journal) {
		return found && ofThisNode(r, p)
	}
	// With an external etcd, a finished reset leaves the mark, and nothing else of the kubelet's.
	kubeletWritten := r.written(kubelet + "/config.yaml")
	return found && (!mark.External || !kubeletWritten.IsZero() && !r.written(p.Mark).Before(kubeletWritten))
}

func readRecovery(r *reader, p *Pending) bool {
	recovery, found := decode[history.Recovery](r, p)
	p.require(recovery.Kind != "" && !recovery.Began.IsZero())
	return found
}

func readCreation(r *reader, p *Pending) bool {
	role, found := decode[nodeinfo.Role](r, p)
	p.require(role == nodeinfo.ControlPlane || role == nodeinfo.Worker)
	return found
}

func readMaintenance(r *reader, p *Pending) bool {
	note, found := decode[struct {
		BootID  string `json:"bootID"`
		Stopped bool   `json:"stopped"`
	}](r, p)
	p.require(note.BootID != "")
	boot, _ := r.read("/proc/sys/kernel/random/boot_id")
	sameBoot := len(boot) == 0 || string(bytes.TrimSpace(boot)) == note.BootID
	// After a boot, all services have started, and the operation only waits for the node.
	p.Stopped = note.Stopped && sameBoot || p.Unreadable != ""
	return found
}

func readAddressChange(r *reader, p *Pending) bool {
	change, found := decode[struct {
		New       netip.Addr `json:"new"`
		Restarted bool       `json:"restarted"`
	}](r, p)
	p.require(change.New.IsValid())
	p.Finish = "hactl node set-address " + change.New.String()
	if !change.Restarted { // afterwards, it only waits for the node
		p.Touches = []string{"etcd", "hactl-etcd.service", "kube-*"}
	}
	return found
}

func readMoves(r *reader, p *Pending) bool {
	_, found := decode[[]nodeinfo.Move](r, p)
	return found
}

// readMigration knows that the node starts with the old datastore for as long as kine has its settings.
func readMigration(r *reader, _ *Pending) bool { return !r.exists(kineSettings) }

// readRenewal leaves out a renewal that is too old to be continued, or that another has followed.
func readRenewal(r *reader, p *Pending) bool {
	backups := r.glob(renewals)
	latest := len(backups) > 0 && backups[len(backups)-1] == path.Dir(p.Mark)
	return latest && time.Since(r.written(p.Mark)) < 24*time.Hour && ofThisNode(r, p)
}

// readRotation knows that the file stays after a rotation, but without its secrets.
func readRotation(r *reader, p *Pending) bool {
	stage, found := decode[struct {
		Secrets *struct{}  `json:"secrets"`
		Redo    []struct{} `json:"redo"`
	}](r, p)
	if stage.Secrets != nil && len(stage.Redo) > 0 {
		p.Rule = KeySwitch.Rule()
	}
	return found && (stage.Secrets != nil || p.Unreadable != "")
}

func readCopyMark(r *reader, p *Pending) bool {
	c, err := ReadCopy(r.ctx, r.files, p.Mark)
	if c == nil || err != nil {
		return false
	}
	p.Copy, p.Unreadable = c, c.Unreadable
	switch {
	case p.Op == Reload && !c.Edited && plainPath.MatchString(c.File):
		p.Finish = "hactl node reload " + c.File
	case p.Op == Reload, c.Edited:
		p.Finish = repairCommand
	case p.Op == ManifestSwap && c.ExpiredAt(time.Now()): // its own command no longer takes it back
		p.Finish = repairCommand
	case p.Op == ManifestSwap:
		p.Touches = []string{c.File, strings.TrimSuffix(path.Base(c.File), ".yaml")}
	}
	return true
}

// plainPath matches a path that a shell takes as it is.
var plainPath = regexp.MustCompile(`^[\w./@+-]+$`)
