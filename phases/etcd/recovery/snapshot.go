package recovery

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
)

// Snapshot is the input of the phases that restore the database of a snapshot on a machine
// without a cluster. The file that names the snapshot is there until FinishPhase, so that the
// same command continues after an interruption.
type Snapshot struct {
	Host host.Files
	// DataDir is that of etcd, LogDir that of its log if that is not in the data.
	DataDir, LogDir string
	// ID is the hash of the snapshot.
	ID string
	// Restore writes the database into directories, as that of the only member of a new
	// cluster.
	Restore func(ctx context.Context, to database.Dirs) error
	// Load takes its place for a database behind kine.
	Load func(context.Context) error
	// written says that Load has succeeded in this run.
	written bool
	// Room returns a fault if there is no space for the data.
	Room func(context.Context) error
	// Servers are where the saved cluster would answer, with certificates of CA: its endpoint
	// and API servers, or the members of an etcd.
	Servers []config.HostPort
	CA      []byte
	Dial    apiprobe.Dial
	// Join says how this machine could join the saved cluster instead, and Discard is the
	// command that gets old data out of the way.
	Join, Discard string
	// JoinCommand ends Join. It is for a machine of that cluster, and may be "".
	JoinCommand string
	// Text says what will happen, for people.
	Text string
	// Ask is that of Task.
	Ask    func(ctx context.Context, text string) (bool, error)
	DryRun bool
}

// unfinished is the directory where the data is made. It has the backupPrefix, which preflight and reset accept.
const unfinished = state.RestoreDir

func (t *Snapshot) mark() string { return path.Join(t.DataDir, unfinished, state.RestoreName) }

// Unfinished says that an interrupted run has restored this snapshot, or has begun to.
func (t *Snapshot) Unfinished(ctx context.Context) bool {
	id, err := t.Host.ReadFile(ctx, t.mark())
	return err == nil && string(id) == t.ID
}

// check refuses a restore that would make a second cluster.
func (t *Snapshot) check(ctx context.Context) error {
	resumed, data := t.Unfinished(ctx), nodefiles.Any(ctx, t.Host, path.Join(t.DataDir, member)) || t.loaded(ctx)
	if resumed && data {
		return nil // the cluster that answers may be this one
	}
	log, _ := t.Host.Stat(ctx, cmp.Or(t.LogDir, nodefiles.WAL(t.DataDir)))
	if !resumed && (data || len(log.Names) > 0) {
		return faults.CodeUnsafe.Fault("this machine has the data of a cluster, in "+t.DataDir, nil).With(
			faults.Here.Run("if etcd has lost its quorum, recover the cluster with its latest data", "hactl recover"),
			faults.Here.Run("if the data is no longer wanted", t.Discard).Then("then the same command again"))
	}
	if list := t.answering(ctx); len(list) > 0 {
		return faults.CodeUnsafe.Fault("the cluster of the snapshot still runs: it answers at "+strings.Join(list, " and "),
			errors.New("a second cluster with the same certificates and keys would mix with it")).With(
			faults.ChosenHost.Run(t.Join, t.JoinCommand),
			faults.Say("if the snapshot is to replace it, switch off the machines that answer, then run the same command again"))
	}
	if resumed { // what it has written makes room for the next try
		return nil
	}
	return t.Room(ctx)
}

// answering returns where the saved cluster still runs, ready or not.
func (t *Snapshot) answering(ctx context.Context) []string {
	cas, _ := certs.ParseCerts(t.CA) // verified before
	found := make([]string, len(t.Servers))
	var running sync.WaitGroup
	for i, server := range t.Servers {
		running.Go(func() {
			c, _ := apiprobe.Reach(ctx, t.Dial, server.String(), server.Host)
			if c != nil && slices.ContainsFunc(cas, func(ca *x509.Certificate) bool { return c.Leaf.CheckSignatureFrom(ca) == nil }) {
				found[i] = server.String()
			}
		})
	}
	running.Wait()
	slices.Sort(found)
	return slices.DeleteFunc(slices.Compact(found), func(s string) bool { return s == "" })
}

// CheckPhase refuses a restore that would make a second cluster.
func CheckPhase() workflow.Phase[Snapshot] {
	return workflow.Phase[Snapshot]{
		Name: "check-cluster", Title: "check that the cluster of the snapshot is gone",
		Reads: []string{config.DefaultEtcdDir, "the API servers of that cluster, or the members of its etcd"},
		Apply: func(ctx context.Context, t *Snapshot) error { return t.check(ctx) },
	}
}

// ConfirmPhase shows what will happen, and asks.
func ConfirmPhase() workflow.Phase[Snapshot] {
	return workflow.Phase[Snapshot]{
		Name: "confirm", Title: "ask for confirmation", Hidden: true,
		Apply: func(ctx context.Context, t *Snapshot) error { return confirm(ctx, t.Ask, t.DryRun, t.Text) },
	}
}

// RestorePhase writes the data of etcd.
func RestorePhase() workflow.Phase[Snapshot] {
	return workflow.Phase[Snapshot]{
		Name: "restore-etcd", Title: "restore the database of etcd", Writes: []string{config.DefaultEtcdDir},
		Skip: func(t *Snapshot) string {
			if t.DryRun {
				return "dry run"
			}
			return ""
		},
		Observe: func(ctx context.Context, t *Snapshot) (workflow.State, error) {
			return workflow.DoneIf(nodefiles.Any(ctx, t.Host, path.Join(t.DataDir, member)), nil)
		},
		Apply: func(ctx context.Context, t *Snapshot) error {
			made, all := making(t.DataDir, t.LogDir, path.Join(unfinished, "data"))
			if t.LogDir != "" { // of an interrupted run
				all = append(all, t.LogDir)
			}
			if err := t.Host.RemoveAll(ctx, all...); err != nil {
				return err
			}
			if err := t.Host.WriteFile(ctx, t.mark(), []byte(t.ID), 0o600); err != nil {
				return err
			}
			if err := t.Restore(ctx, made); err != nil {
				return err
			}
			return place(ctx, t.Host, made, t.DataDir, t.LogDir)
		},
	}
}

// RestoredPhase ends a restore: the next run of the same command is refused.
func RestoredPhase() workflow.Phase[Snapshot] {
	return workflow.Phase[Snapshot]{
		Name: "finish", Title: "remove what only an interrupted run needs", Hidden: true,
		Apply: func(ctx context.Context, t *Snapshot) error {
			return t.Host.RemoveAll(ctx, path.Join(t.DataDir, unfinished))
		},
	}
}
