//go:build linux && e2e && soak

package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/hactl/hactl/e2e/internal/budget"
)

// experience is what one client has seen.
type experience struct {
	failures int
	gap      time.Duration
}

// repeat calls try twice a second until ctx has ended and a call has succeeded, or a minute later.
func repeat(ctx context.Context, try func() bool) (e experience) {
	for last, alive := time.Now(), time.Now(); time.Since(alive) < budget.Time(time.Minute); time.Sleep(500 * time.Millisecond) {
		worked := try()
		e.gap = max(e.gap, time.Since(last))
		if worked {
			last = time.Now()
		} else {
			e.failures++
		}
		if ctx.Err() == nil {
			alive = time.Now()
		} else if worked {
			break
		}
	}
	return e
}

// sql runs a statement on whichever server takes writes.
func (l *realLab) sql(ctx context.Context, statement string) (string, error) {
	servers := fmt.Sprintf("host=%s,%s port=30000,30001 user=postgres target_session_attrs=read-write connect_timeout=2",
		l.planes[0].Address(), l.planes[1].Address())
	const psql = `exec timeout 10 /usr/lib/postgresql/*/bin/psql -XqAt "$0" -c "$1"`
	result, err := l.laptop.Run(ctx, "sh", "-c", psql, servers, statement)
	return strings.TrimSpace(string(result.Stdout)), err
}

// answering counts the hosts that answer at a port and path, up to enough.
func (l *realLab) answering(at string, enough int) (n int) {
	client := http.Client{Transport: &http.Transport{DialContext: l.Dial, DisableKeepAlives: true}, Timeout: budget.Time(3 * time.Second)}
	answers := make(chan bool, len(l.planes))
	for _, host := range l.planes {
		go func() {
			answer, err := client.Get("http://" + host.Address().String() + at)
			answers <- err == nil && answer.Body.Close() == nil && answer.StatusCode == http.StatusOK
		}()
	}
	for i := 0; i < len(l.planes) && n < enough; i++ {
		if <-answers {
			n++
		}
	}
	return n
}

func (l *realLab) storeClient(t *testing.T) *clientv3.Client {
	dial := func(ctx context.Context, address string) (net.Conn, error) { return l.Dial(ctx, "tcp", address) }
	config := clientv3.Config{Logger: zap.NewNop(), DialOptions: []grpc.DialOption{grpc.WithContextDialer(dial)}}
	for _, host := range l.planes {
		config.Endpoints = append(config.Endpoints, "http://"+host.Address().String()+":3379")
	}
	client, err := clientv3.New(config)
	fatalIf(t, err)
	return client
}

// writing runs do beside a client of PostgreSQL, and requires that no acknowledged row is lost. It returns
// the longest gap between two rows.
func (l *realLab) writing(t *testing.T, do func()) time.Duration {
	var rows []string
	insert := func() bool {
		row := fmt.Sprint(time.Now().UnixNano())
		_, err := l.sql(t.Context(), "insert into orders values ("+row+")")
		if err == nil {
			rows = append(rows, row)
		}
		return err == nil
	}
	postgres := beside(t, do, insert)[0]
	t.Logf("longest gap: PostgreSQL %.1f s; %d rows", postgres.gap.Seconds(), len(rows))
	kept, err := l.sql(t.Context(), "select count(*) from orders where id in ("+strings.Join(rows, ",")+")")
	if err != nil || kept != fmt.Sprint(len(rows)) {
		t.Errorf("%s of %d acknowledged rows are there: %v", kept, len(rows), err)
	}
	return postgres.gap
}

// beside repeats the tries of some clients while do runs.
func beside(t *testing.T, do func(), tries ...func() bool) []experience {
	seen := make([]experience, len(tries))
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for i, try := range tries {
		clients.Go(func() { seen[i] = repeat(ctx, try) })
	}
	do()
	return seen
}

// inUse is writing beside a client of each other application. It also returns how often etcd lacked a
// majority, or no nginx answered.
func (l *realLab) inUse(t *testing.T, do func()) (gap time.Duration, outages int) {
	store := l.storeClient(t)
	defer store.Close()
	put := func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		_, err := store.Put(ctx, "key", "value")
		return err == nil
	}
	seen := beside(t, func() { gap = l.writing(t, do) }, put,
		func() bool { return l.answering(":3379/livez", 2) == 2 }, func() bool { return l.answering(":80/", 1) == 1 })
	etcd, quorum, nginx := seen[0], seen[1], seen[2]
	t.Logf("longest gaps: etcd %.1f s, nginx %.1f s; samples without a quorum: %d, without nginx: %d",
		etcd.gap.Seconds(), nginx.gap.Seconds(), quorum.failures, nginx.failures)
	return gap, quorum.failures + nginx.failures
}
