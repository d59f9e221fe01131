package etcd

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
)

const (
	// startPause is the time between two tries while etcd starts.
	startPause = 50 * time.Millisecond
	// noKey is before all keys at the start of a range, and after all at its end.
	noKey = "\x00"
	// readers is the number of concurrent requests, so that etcd works while hactl does.
	readers = 3
)

// ReadRanges waits until an etcd listens on a Unix socket, and calls visit for each of its
// keys, one at a time. The sorted splits divide the keys into ranges, each of which is read
// with one request. It returns the revision of the database.
func ReadRanges(ctx context.Context, socket string, splits []string, visit func(key string, value []byte)) (int64, error) {
	c, revision, err := dialStarting(ctx, socket)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	bounds := append(slices.Compact(append([]string{noKey}, splits...)), noKey)
	var visiting sync.Mutex
	var running sync.WaitGroup
	for first := range readers {
		running.Go(func() {
			for i := first; i+1 < len(bounds); i += readers {
				r, err := c.Get(ctx, bounds[i], clientv3.WithRange(bounds[i+1]), clientv3.WithRev(revision), clientv3.WithSerializable())
				if err != nil {
					fail(fmt.Errorf("read all keys of etcd: %w", err))
					return
				}
				visiting.Lock()
				for _, kv := range r.Kvs {
					visit(string(kv.Key), kv.Value)
				}
				visiting.Unlock()
			}
		})
	}
	running.Wait()
	return revision, context.Cause(ctx)
}

// dialStarting returns a client, which the caller closes, as soon as etcd answers.
func dialStarting(ctx context.Context, socket string) (_ *clientv3.Client, revision int64, _ error) {
	c, err := clientv3.New(clientv3.Config{
		Endpoints: []string{"unix://" + socket}, Logger: zap.NewNop(), MaxCallRecvMsgSize: math.MaxInt32,
		DialOptions: []grpc.DialOption{grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{BaseDelay: startPause, Multiplier: 1, MaxDelay: startPause}, MinConnectTimeout: healthLimit,
		})},
	})
	if err != nil {
		return nil, 0, fmt.Errorf("etcd client: %w", err)
	}
	for {
		r, err := c.Get(ctx, noKey)
		if err == nil {
			return c, r.Header.Revision, nil
		}
		if ctx.Err() != nil || isDenied(err) {
			_ = c.Close()
			return nil, 0, cmp.Or(context.Cause(ctx), err)
		}
		time.Sleep(startPause)
	}
}
