package app

import (
	"context"
	"errors"
	"fmt"

	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
)

func updateEtcdMember(ctx context.Context, files host.Files, certDir string, endpoints []string, m etcd.Member) error {
	c, err := etcd.Open(ctx, files.ReadFile, StackedCredentials(certDir), endpoints)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	if _, err := c.Keys().MemberUpdate(ctx, m.ID, m.PeerURLs); err != nil {
		return fmt.Errorf("update etcd member %x: %w", m.ID, err)
	}
	return nil
}

const (
	// etcdLock is the prefix of the keys that exist while hosts hold or await the lock.
	etcdLock = "/hactl/restart"
	// etcdLockSeconds is how long the lock outlives a holder that was killed.
	etcdLockSeconds = 30
)

func lockEtcd(ctx context.Context, files host.Files, certDir string, endpoints []string) (context.Context, func(), error) {
	c, err := etcd.Open(ctx, files.ReadFile, StackedCredentials(certDir), endpoints)
	if err != nil {
		return nil, nil, err
	}
	session, err := concurrency.NewSession(c.Keys(), concurrency.WithContext(ctx), concurrency.WithTTL(etcdLockSeconds))
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("lock etcd: %w", err), c.Close())
	}
	held, stop := context.WithCancelCause(ctx)
	go func() {
		<-session.Done()
		stop(faults.CodeUnsafe.Fault("this host has lost its turn, and has stopped", membership.ErrTurnLost,
			"check the members with hactl etcd status, then run the same command again"))
	}()
	release := func() { _, _ = session.Close(), c.Close() } // otherwise the lock expires
	// A cancelled Lock deletes its key without a time limit; closing the client ends that.
	keep := context.AfterFunc(held, release)
	defer keep()
	if err := concurrency.NewMutex(session, etcdLock).Lock(held); err != nil {
		release()
		return nil, nil, fmt.Errorf("lock etcd: %w", err)
	}
	return held, release, nil
}
