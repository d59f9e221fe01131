package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config/release/options"
)

const (
	scheduler  = "kube-scheduler"
	gateInHelp = `(\w+)=true\|false \(`
)

// kubernetes starts each component with a mistake that ends it after it has logged its
// flags. Unlike the help, that log has the hidden ones.
func (p programs) kubernetes(ctx context.Context) (map[string][]string, error) {
	noCluster := "--kubeconfig=" + filepath.Join(p.scratch, "missing")
	found := map[string][]string{}
	var gates []string
	for program, args := range map[string][]string{
		"kube-apiserver":          {"--service-cluster-ip-range=invalid", "--cert-dir=" + p.scratch},
		"kube-controller-manager": {noCluster, "--secure-port=-1"},
		scheduler:                 {noCluster, "--secure-port=-1"},
		"kube-proxy":              {noCluster, "--proxy-mode=invalid"},
		"kubelet":                 {noCluster, "--max-pods=-1", "--root-dir=" + p.scratch, "--cert-dir=" + p.scratch},
	} {
		log := p.run(ctx, program, append(args, "--v=1")...)
		for _, name := range matches(`FLAG: --([\w.-]+)=`, log) {
			found[program] = append(found[program], strings.ReplaceAll(name, "_", "-"))
		}
		if found[program] == nil {
			return nil, fmt.Errorf("%s logs no flags: %s", program, log)
		}
		gates = append(gates, matches(gateInHelp, p.run(ctx, program, "--help"))...)
	}
	// The help has only alpha and beta gates.
	metrics, err := p.metrics(ctx)
	if err != nil {
		return nil, err
	}
	for value, on := range []bool{false, true} {
		names := matches(fmt.Sprintf(`kubernetes_feature_enabled\{name="(\w+)".* %d`, value), metrics)
		gates = append(gates, names...)
		for _, name := range p.locked(ctx, names, on) {
			gates = slices.DeleteFunc(gates, func(g string) bool { return g == name })
			gates = append(gates, fmt.Sprintf("%s=%t", name, on))
		}
	}
	found[options.Gates] = gates
	return found, nil
}

// locked returns the gates that cannot leave their default. Some versions name only one at a time.
func (p programs) locked(ctx context.Context, gates []string, byDefault bool) (locked []string) {
	for {
		var flipped []string
		for _, name := range gates {
			if !slices.Contains(locked, name) {
				flipped = append(flipped, fmt.Sprintf("%s=%t", name, !byDefault))
			}
		}
		log := p.run(ctx, scheduler, "--secure-port=-1", "--feature-gates="+strings.Join(flipped, ","))
		more := matches(`cannot set feature gate (\w+) to \w+, feature is locked`, log)
		if len(more) == 0 {
			return locked
		}
		locked = append(locked, more...)
	}
}

// metrics returns those of a scheduler that waits for an empty API on the loopback address.
func (p programs) metrics(ctx context.Context) (string, error) {
	api := httptest.NewServer(http.NotFoundHandler())
	defer api.Close()
	free, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return "", err
	}
	_, port, _ := net.SplitHostPort(free.Addr().String())
	_ = free.Close()
	ctx, cancel := context.WithCancelCause(ctx)
	ended := make(chan struct{})
	defer func() { cancel(nil); <-ended }()
	go func() {
		defer close(ended)
		cancel(fmt.Errorf("the scheduler has ended: %s", p.run(ctx, scheduler, "--master="+api.URL, "--leader-elect=false",
			"--bind-address=127.0.0.1", "--secure-port="+port, "--cert-dir="+p.scratch, "--authorization-always-allow-paths=/metrics")))
	}()
	selfSigned := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	client := http.Client{Transport: selfSigned, Timeout: time.Minute}
	for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
		if answer, err := client.Get("https://" + free.Addr().String() + "/metrics"); err == nil {
			body, err := io.ReadAll(answer.Body)
			_ = answer.Body.Close()
			if err == nil && strings.Contains(string(body), "kubernetes_feature_enabled") {
				return string(body), nil
			}
		}
	}
	return "", context.Cause(ctx)
}
