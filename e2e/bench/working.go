//go:build linux

package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// resolvers runs a pod on every node, which is ready once cluster DNS answers it.
const resolvers = `apiVersion: apps/v1
kind: DaemonSet
metadata: {name: resolver, namespace: default}
spec:
  selector: {matchLabels: {app: resolver}}
  template:
    metadata: {labels: {app: resolver}}
    spec:
      tolerations: [{operator: Exists}]
      containers:
      - name: resolver
        image: "` + build.EchoImage + `"
        readinessProbe:
          exec: {command: [/echo, resolve, kubernetes.default.svc.cluster.local.]}
          periodSeconds: 1
          timeoutSeconds: 2
`

// awaitWorking gives both tools the same finish line, whatever each waits for by itself: all API
// servers are ready, and a pod on each node gets an answer from DNS. It follows build, and returns
// the seconds since the first command.
func (b *builder) awaitWorking(ctx context.Context) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, clusterLimit)
	defer cancel()
	const file = "/root/resolvers.yaml"
	first := b.lab.Node("cp-1")
	if err := first.WriteFile(ctx, file, []byte(resolvers), 0o600); err != nil {
		return 0, err
	}
	if err := kubectlUntilSuccess(ctx, first, "apply", "--filename", file); err != nil {
		return 0, err
	}
	for _, n := range b.lab.Nodes() {
		if n.Role() != nodes.ControlPlane {
			continue
		}
		if err := kubectlUntilSuccess(ctx, n, "get", "--raw", "/readyz"); err != nil {
			return 0, err
		}
	}
	allPods := "--for=jsonpath={.status.numberReady}=" + strconv.Itoa(len(b.joiners())+1)
	err := kubectlUntilSuccess(ctx, first, "wait", "--filename", file, allPods)
	return time.Since(b.zero).Seconds(), err
}

// kubectlUntilSuccess repeats a kubectl command against a control plane's own API server.
func kubectlUntilSuccess(ctx context.Context, n *nodes.Node, args ...string) error {
	argv := append([]string{"env", kubeconfig, "kubectl", "--server", "https://" + n.Address().String() + ":6443"}, args...)
	for {
		_, err := n.Run(ctx, argv...)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("waiting for the cluster to work: %w", err)
		case <-time.After(500 * time.Millisecond):
		}
	}
}
