//go:build linux

package main

import (
	"context"
	"errors"
	"os"
	"strings"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

var small = demo{
	nodes:    nodes.Options{ControlPlanes: 1, Workers: 1},
	chapters: []chapter{(*stage).createAlone, (*stage).joinWorker, (*stage).cutPower},
}

// createAlone creates the only control plane of a cluster, which keeps its data in SQLite.
func (s *stage) createAlone(ctx context.Context) error {
	kine, err := build.Kine(ctx, build.Options{Progress: os.Stderr})
	if err != nil {
		return err
	}
	err = errors.Join(s.Install(ctx, kine, "/usr/local/bin/kine", 0o755), s.InstallHactl(ctx, binary), s.PodNetwork(ctx, podCIDR))
	if err != nil {
		return err
	}
	return s.showAll(ctx, "cp-1", "hactl init --datastore sqlite --kubernetes-version "+s.Versions().Kubernetes+" --pod-network-cidr "+podCIDR)
}

func (s *stage) joinWorker(ctx context.Context) error {
	printed, err := s.Node("cp-1").Run(ctx, "hactl", "token", "create", "--print-join-command")
	if err != nil {
		return err
	}
	if err := s.showAll(ctx, "worker-1", strings.TrimSpace(string(printed.Stdout))); err != nil {
		return err
	}
	return s.showAll(ctx, "cp-1", "kubectl wait --for=condition=Ready nodes --all --timeout=2m", "hactl status", "hactl check")
}

// cutPower cuts the power of the control plane right after a write.
func (s *stage) cutPower(ctx context.Context) error {
	cp := s.Node("cp-1")
	if err := s.showAll(ctx, "cp-1", "kubectl create configmap still-there --from-literal=written=now"); err != nil {
		return err
	}
	s.say("cp-1 loses its power, and starts again.")
	if err := cp.PowerOff(ctx); err != nil {
		return err
	}
	began := time.Now()
	if err := cp.Boot(ctx); err != nil {
		return err
	}
	if err := s.await(ctx, "cp-1", "kubectl get configmap still-there --request-timeout=1s"); err != nil {
		return err
	}
	s.say("The cluster answers %.1f s after the power came back.", time.Since(began).Seconds())
	return s.showAll(ctx, "cp-1", "kubectl get configmap still-there")
}
