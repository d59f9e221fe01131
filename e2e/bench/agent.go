//go:build linux

package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/e2e/nodes"
)

const (
	newConnections = 300
	// keptConnections send keptRequests requests each.
	keptConnections = 64
	keptRequests    = 100
	heldConnections = 1000
	restFor         = 30 * time.Second
)

// way is one way from a worker to the API servers.
type way struct {
	Name            string
	Median, Slowest float64 // milliseconds for a new connection with a request; Slowest is the 99th percentile
	Requests        float64 // per second over connections that are kept
	Rest, Held      int64   // memory of the balancer in bytes, without connections and with many
	CPU             float64 // share of a processor that the balancer uses at rest

	address, process string // process is "" without a balancer
}

// measureAgent compares the local balancer with HAProxy on the same worker, and with no
// balancer. The API servers answer, so their time is in all figures.
func measureAgent(ctx context.Context, o options, r *record) error {
	return o.inLab(ctx, r, nodes.Options{ControlPlanes: 3, Workers: 1, LoadBalancers: 1}, func(b *bench) error {
		if err := b.prepareNodes(ctx); err != nil {
			return err
		}
		if _, err := (&builder{lab: b.lab, tool: hactl, endpoint: b.lab.Endpoint()}).build(ctx, atOnce); err != nil {
			return err
		}
		worker := b.lab.Node("worker-1")
		ca, err := b.lab.Node("cp-1").ReadFile(ctx, "/etc/kubernetes/pki/ca.crt")
		if err != nil {
			return err
		}
		if err := startBalancers(ctx, b.lab, worker); err != nil {
			return err
		}
		ways := []way{
			{Name: "no balancer", address: b.lab.Node("cp-2").Address().String() + ":6443"},
			{Name: "HAProxy", address: "127.0.0.1:7443", process: "haproxy"},
			{Name: "local balancer", address: "127.0.0.1:6443", process: "hactl"},
		}
		o.say("  wait until the balancers are at rest")
		if err := atRest(ctx, worker, ways); err != nil {
			return err
		}
		for range 2 { // the first round warms up
			for i := range ways {
				if err := ways[i].measure(ctx, worker, ca); err != nil {
					return fmt.Errorf("%s: %w", ways[i].Name, err)
				}
				o.say("  %s: %.1f ms for a new connection with a request, %.0f requests/s", ways[i].Name, ways[i].Median, ways[i].Requests)
			}
		}
		for i := range ways {
			if err := ways[i].hold(ctx, worker); err != nil {
				return fmt.Errorf("%s: %w", ways[i].Name, err)
			}
		}
		r.Ways, r.WaysBuild = ways, r.build
		return nil
	})
}

// startBalancers starts the local balancer, and HAProxy with the lab's configuration, which
// checks /readyz as well.
func startBalancers(ctx context.Context, lab *nodes.Lab, worker *nodes.Node) error {
	conf, err := lab.Node("lb-1").ReadFile(ctx, haproxyFile)
	if err != nil {
		return err
	}
	// Without a limit, HAProxy allocates memory for as many connections as the system permits.
	changed := strings.NewReplacer("global\n", "global\n    maxconn 4000\n", "bind :6443", "bind 127.0.0.1:7443").Replace(string(conf))
	if err := worker.WriteFile(ctx, haproxyFile, []byte(changed), 0o644); err != nil {
		return err
	}
	_, err = worker.Run(ctx, "sh", "-ec", "hactl lb agent install; mkdir -p /run/haproxy; haproxy -D -f "+haproxyFile)
	return err
}

// atRest measures the memory and the CPU time of the balancers while they only check the
// API servers.
func atRest(ctx context.Context, worker *nodes.Node, ways []way) error {
	if err := rest(ctx, restAfter); err != nil {
		return err
	}
	read := func(sign float64) error {
		for i, w := range ways {
			if w.process == "" {
				continue
			}
			memory, cpu, err := usage(ctx, worker, w.process)
			if err != nil {
				return err
			}
			ways[i].Rest, ways[i].CPU = memory, w.CPU+sign*cpu/restFor.Seconds()
		}
		return nil
	}
	return errors.Join(read(-1), rest(ctx, restFor), read(1))
}

func (w *way) dial(ctx context.Context, worker *nodes.Node) (conn net.Conn, err error) {
	inside := worker.InNetwork(func() { conn, err = (&net.Dialer{}).DialContext(ctx, "tcp", w.address) })
	return conn, errors.Join(inside, err)
}

// client returns a client on the worker that uses one connection, or one for each request.
func (w *way) client(worker *nodes.Node, ca []byte, keep bool) *http.Client {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	return &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: "kubernetes.default.svc"}, DisableKeepAlives: !keep,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return w.dial(ctx, worker) },
	}}
}

// request asks for the version, which needs no credentials.
func (w *way) request(ctx context.Context, client *http.Client) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+w.address+"/version", nil)
	if err != nil {
		return err
	}
	answer, err := client.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return errors.New(answer.Status)
	}
	_, err = io.Copy(io.Discard, answer.Body)
	return err
}

// measure measures new connections, one after the other, and then requests over many
// connections at once.
func (w *way) measure(ctx context.Context, worker *nodes.Node, ca []byte) error {
	times := make([]float64, newConnections)
	client := w.client(worker, ca, false)
	for i := range times {
		began := time.Now()
		if err := w.request(ctx, client); err != nil {
			return err
		}
		times[i] = float64(time.Since(began).Microseconds()) / 1000
	}
	slices.Sort(times)
	w.Median, w.Slowest = times[newConnections/2], times[newConnections*99/100]
	var running errgroup.Group
	began := time.Now()
	for range keptConnections {
		running.Go(func() error {
			client := w.client(worker, ca, true)
			defer client.CloseIdleConnections()
			for range keptRequests {
				if err := w.request(ctx, client); err != nil {
					return err
				}
			}
			return nil
		})
	}
	err := running.Wait()
	w.Requests = keptConnections * keptRequests / time.Since(began).Seconds()
	return err
}

// hold measures the memory of the balancer with many connections that send nothing.
func (w *way) hold(ctx context.Context, worker *nodes.Node) (err error) {
	if w.process == "" {
		return nil
	}
	for range heldConnections {
		conn, err := w.dial(ctx, worker)
		if err != nil {
			return err
		}
		defer conn.Close()
	}
	w.Held, _, err = usage(ctx, worker, w.process)
	return err
}

// writeWays writes the section about the local balancer.
func (r record) writeWays(b *strings.Builder) {
	if len(r.Ways) == 0 {
		return
	}
	fmt.Fprintf(b, "\n### The local balancer\n\nhactl %s, beside HAProxy on the same worker. The times include those of the API servers.\n\n", r.WaysBuild)
	fmt.Fprintf(b, "| | new connection with a request | 99th percentile | requests/s over %d connections | memory at rest | with %d connections | CPU at rest |\n|---|--:|--:|--:|--:|--:|--:|\n", keptConnections, heldConnections)
	for _, w := range r.Ways {
		fmt.Fprintf(b, "| %s | %s ms | %s ms | %.0f |", w.Name, number(w.Median), number(w.Slowest), w.Requests)
		if w.Rest == 0 {
			fmt.Fprintf(b, " | | |\n")
			continue
		}
		fmt.Fprintf(b, " %s MB | %s MB | %.2f %% |\n", number(float64(w.Rest)/1e6), number(float64(w.Held)/1e6), w.CPU*100)
	}
}
