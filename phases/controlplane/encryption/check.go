package encryption

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/wait"
)

// settleLimit is how long a control plane may take to come back after an interrupted restart.
const settleLimit = 15 * time.Second

// CustomFault is the refusal to touch encryption that the user has configured somewhere.
func CustomFault(where string) error {
	return faults.CodeUnsafe.Fault("hactl does not change an encryption configuration that it did not write",
		errors.New(where+" has its own --"+atrest.Flag),
		"change that file, or the key in your KMS, yourself", "to see which keys the stored Secrets need: hactl encryption status")
}

func (t *Task) otherKeys(node string, why error) error {
	return faults.CodeUnsafe.Fault(node+" has other encryption keys than the cluster", why,
		"compare the control planes: hactl encryption status",
		"keep a copy of its "+t.File+", replace that file with the one of a working control plane, and restart its API server")
}

func check(ctx context.Context, t *Task) (err error) {
	if t.Record, err = t.Store().Read(ctx); err != nil {
		return err
	}
	if r := t.Record; r == nil {
		t.Record = &rotation.Record{Kind: rotation.Encryption}
	} else if r.Kind != rotation.Encryption || r.Data[dataAction] != string(t.Action) ||
		r.Data[dataRollback] != "" && !t.Rollback && !t.Continue {
		return r.Refusal("hactl encryption " + string(t.Action))
	} else if err := t.checkRecord(ctx); err != nil {
		return err
	}
	n, err := t.readNode(ctx)
	switch {
	case err != nil:
		return err
	case t.Record.Stage != "" && n.ring.Write != t.to() && (n.ring.Write != t.from() || t.Record.Stage == stageDrop):
		return t.otherKeys(t.Node, fmt.Errorf("it writes with %s, and the change is from %q to %q", n.ring.Write, t.from(), t.to()))
	case t.Record.Stage == "" && n.mode == atrest.Disabled && n.ring.Write != atrest.Plain:
		return faults.CodeUnsafe.Fault("the API server of "+t.Node+" does not use its key file "+t.File, nil,
			"if the cluster encrypts, restore the flag: hactl diff --drop", "if it does not, move the file away")
	}
	return t.checkServers(ctx)
}

// checkServers refuses unless all API servers work, and all can take part.
func (t *Task) checkServers(ctx context.Context) (err error) {
	if t.servers, err = t.Store().Servers(ctx); err != nil {
		return err
	}
	for _, s := range t.servers {
		if mode, _ := atrest.OfPod(s.Pod); mode == atrest.Custom {
			return CustomFault("the API server of " + s.Node)
		}
	}
	var fault error
	err = wait.For(ctx, settleLimit, wait.Condition{
		What: "all API servers are ready",
		Check: func(context.Context) (bool, string, error) {
			if fault = rotation.CheckReady(ctx, t.servers, t.Dial); fault == nil {
				fault = t.checkUnlisted(ctx)
			}
			return fault == nil, "", nil
		},
	})
	if fault != nil {
		return fault
	}
	return err
}

// checkUnlisted finds API servers whose Nodes are deleted or lack the control-plane label.
// Each one that runs renews a key in the datastore (kubernetes v1.37, pkg/controlplane/reconcilers).
func (t *Task) checkUnlisted(ctx context.Context) error {
	var addresses []string
	err := t.Data.Each(ctx, serverLeases, func(address string, _ []byte) { addresses = append(addresses, address) })
	if err != nil || len(addresses) <= len(t.servers) {
		return err
	}
	for _, s := range t.servers {
		addresses = slices.DeleteFunc(addresses, func(a string) bool { return a == etcd.HostOf(s.URL) })
	}
	return faults.CodeUnsafe.Fault("the API server at "+textfile.Foreign(strings.Join(addresses, ", "))+" would not get the keys",
		errors.New("it uses the datastore, but has no Node with the control-plane label"),
		"finish its join, label its Node, or reset it; then run the same command again")
}

// checkReaders has each API server decrypt a Secret.
func (t *Task) checkReaders(ctx context.Context) error {
	for _, s := range t.servers {
		err := t.Dial(s.URL).Get(ctx, atrest.Secret())
		switch {
		case apierrors.IsInternalError(err):
			return t.otherKeys(s.Node, err)
		case err != nil && !apierrors.IsNotFound(err):
			return fmt.Errorf("read a Secret through %s: %w", s.Node, err)
		}
	}
	return nil
}
