// Package load keeps a cluster busy through its load balancer, without retries, and
// records what clients notice: failed requests, the longest time without a write, and
// watches that break or miss a change.
package load

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/tools/clientcmd"
)

// Load is the load on one cluster.
type Load struct {
	profile Profile
	address string
	// clients take turns: one opens a connection for each request, as kubectl does,
	// one has a connection for all (HTTP/2), as controllers do. There is none that
	// uses a connection of HTTP/1.1 again: any server that closes one can lose a
	// request there.
	clients [2]*http.Client
	stop    context.CancelFunc
	running sync.WaitGroup

	mu     sync.Mutex
	report Report
	last   time.Time // of the last acknowledged write
	done   int       // the number that it wrote
	notes  []note
	moves  []time.Time // of etcd's leader
}

// Report is what clients have noticed.
type Report struct {
	Requests int
	// Failed has a line for each of the Failures.
	Failed   []string
	Failures []Failure
	// Gap is the longest time between two acknowledged writes, GapEnd when it ended.
	Gap    time.Duration
	GapEnd time.Time
	// Moved counts the watches that ended as servers end them, Broken those that
	// client-go would report as an error.
	Moved  int
	Broken []string
	// Behind has the watches that did not see the last write.
	Behind []string
}

// Start begins the load as the administrator of a kubeconfig. The address is that of
// the load balancer. Each client opens its connections with dial.
func (p Profile) Start(ctx context.Context, kubeconfig []byte, address string, dial func(ctx context.Context, network, address string) (net.Conn, error)) (*Load, error) {
	rest, err := clientcmd.RESTConfigFromKubeConfig(kubeconfig)
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(rest.CertData, rest.KeyData)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(rest.CAData)
	l := &Load{profile: p, address: address}
	for i := range l.clients {
		l.clients[i] = &http.Client{Transport: &http.Transport{
			DialContext: dial, TLSClientConfig: &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}},
			DisableKeepAlives: i == 0, ForceAttemptHTTP2: i == 1,
		}}
	}
	if err := l.begin(ctx); err != nil {
		return nil, err
	}
	l.last = time.Now()
	ctx, l.stop = context.WithCancel(ctx)
	l.running.Go(func() { l.requests(ctx) })
	for i := range p.Watches {
		l.running.Go(func() { l.watch(ctx, i) })
	}
	return l, nil
}

const (
	space = "/api/v1/namespaces/load"
	// objects is how many objects there are. Writes take turns: the API server
	// retries those that change one object at the same time, and a slow cluster
	// would never catch up.
	objects = 100
)

func object(i int) string { return fmt.Sprintf("%s/configmaps/n%d", space, i%objects) }

// begin creates the objects that are written.
func (l *Load) begin(ctx context.Context) error {
	create := func(path, body string) error {
		_, err := l.do(ctx, 1, http.MethodPost, path, "application/json", body)
		if err != nil && strings.HasPrefix(err.Error(), "409") {
			return nil
		}
		return err
	}
	if err := create("/api/v1/namespaces", `{"metadata":{"name":"load"}}`); err != nil {
		return err
	}
	for i := range objects {
		if err := create(space+"/configmaps", fmt.Sprintf(`{"metadata":{"name":"n%d"}}`, i)); err != nil {
			return err
		}
	}
	return nil
}

func (l *Load) do(ctx context.Context, client int, method, path, kind, body string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, l.profile.Timeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, "https://"+l.address+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Content-Type", kind)
	answer, err := l.clients[client].Do(r)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	data, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode/100 != 2 {
		err = fmt.Errorf("%s: %s", answer.Status, bytes.TrimSpace(data))
	}
	return data, err
}

// requests sends a write and a read in turn, without waiting for answers.
func (l *Load) requests(ctx context.Context) {
	tick := time.NewTicker(l.profile.Pace)
	defer tick.Stop()
	var sent sync.WaitGroup
	defer sent.Wait()
	for i := 1; ; i++ {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		sent.Go(func() {
			client := i / 2 % len(l.clients)
			began, method, kind, body := time.Now(), http.MethodGet, "", ""
			if i%2 == 0 {
				method, kind, body = http.MethodPatch, "application/merge-patch+json", fmt.Sprintf(`{"data":{"n":"%d"}}`, i)
			}
			var to route
			_, err := l.do(httptrace.WithClientTrace(context.WithoutCancel(ctx), to.trace()), client, method, object(i/2), kind, body)
			to.mu.Lock()
			defer to.mu.Unlock()
			l.record(i, Failure{At: began, Took: time.Since(began), Method: method, Client: client, Server: to.server, Port: to.port, Err: err})
		})
	}
}

// record counts a request, which has succeeded if it has no error.
func (l *Load) record(number int, f Failure) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.report.Requests++
	now := time.Now()
	if f.Err != nil {
		l.report.Failures = append(l.report.Failures, f)
		return
	}
	if number%2 == 0 {
		if gap := now.Sub(l.last); gap > l.report.Gap {
			l.report.Gap, l.report.GapEnd = gap, now
		}
		l.last, l.done = now, max(l.done, number)
	}
}

// watch follows the objects until shortly after the load has stopped. Like client-go, it
// continues an ended watch from the last version.
func (l *Load) watch(ctx context.Context, number int) {
	// A watch outlives the requests by a moment, to see the last write.
	watching, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	context.AfterFunc(ctx, func() { time.AfterFunc(l.profile.WatchDelay, cancel) })
	version, seen := "0", 0
	for watching.Err() == nil {
		// Without a pause, the handshakes of refused watches keep a slow server down.
		pause := time.After(500 * time.Millisecond)
		err := l.follow(watching, number, &version, &seen)
		if watching.Err() != nil {
			break
		}
		l.mu.Lock()
		if err == nil || errors.Is(err, io.EOF) || utilnet.IsProbableEOF(err) {
			l.report.Moved++
		} else {
			l.report.Broken = append(l.report.Broken, fmt.Sprintf("%s: watch %d: %v", time.Now().Format("15:04:05.000"), number, err))
		}
		l.mu.Unlock()
		<-pause
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if seen < l.done-2 { // concurrent writes end in any order
		l.report.Behind = append(l.report.Behind, fmt.Sprintf("watch %d saw write %d of %d", number, seen, l.done))
	}
}

func (l *Load) follow(ctx context.Context, number int, version *string, seen *int) error {
	url := "https://" + l.address + space + "/configmaps?watch=1&resourceVersion=" + *version
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	answer, err := l.clients[number%2].Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return errors.New(answer.Status)
	}
	for events := json.NewDecoder(answer.Body); ; {
		var event struct {
			Type   string
			Object struct {
				Metadata struct{ ResourceVersion string }
				Data     struct{ N string }
				Message  string
			}
		}
		if err := events.Decode(&event); err != nil {
			return err
		}
		if event.Type == "ERROR" {
			return errors.New(event.Object.Message)
		}
		*version = event.Object.Metadata.ResourceVersion
		n, _ := strconv.Atoi(event.Object.Data.N)
		*seen = max(*seen, n)
	}
}

// Stop ends the load and returns what clients have noticed.
func (l *Load) Stop() Report {
	l.stop()
	l.running.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.report
	r.Failures = nil
	for _, f := range l.report.Failures {
		f = explain(f, l.notes, l.moves)
		r.Failures, r.Failed = append(r.Failures, f), append(r.Failed, f.String())
	}
	return r
}

// String returns the report in one line, with the first errors below it.
func (r Report) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d requests, %d failed; longest time without a write %d ms (until %s); %d watches moved, %d broke, %d missed the last write",
		r.Requests, len(r.Failed), r.Gap.Milliseconds(), r.GapEnd.Format("15:04:05.000"), r.Moved, len(r.Broken), len(r.Behind))
	classes := r.Classes()
	for _, class := range slices.Sorted(maps.Keys(classes)) {
		fmt.Fprintf(&b, "; %s: %d", class, classes[class])
	}
	for _, list := range [][]string{r.Failed, r.Broken, r.Behind} {
		for i, line := range list {
			if i == 10 {
				fmt.Fprintf(&b, "\n  … and %d more", len(list)-i)
				break
			}
			b.WriteString("\n  " + line)
		}
	}
	return b.String()
}
