//go:build linux

package nodes

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const (
	filesPort    = ":80"
	registryPort = ":5000"
)

const registryConfig = `version: 0.1
log: {level: warn}
storage:
  filesystem: {rootdirectory: %q}
  maintenance: {readonly: {enabled: true}, uploadpurging: {enabled: false}}
http: {addr: %q}
`

// bare reports whether the nodes start without Kubernetes software.
func (l *Lab) bare() bool { return l.record.Artifacts.Mirror.Files != "" }

// MirrorEnv returns the environment variables that lead hactl to the servers of a bare lab. Every
// command on its nodes has them. Other labs have none.
func (l *Lab) MirrorEnv() []string {
	if !l.bare() {
		return nil
	}
	server := "http://" + gateway.String()
	return []string{"HACTL_MIRROR=" + server, "HACTL_REGISTRY_MIRROR=" + server + registryPort}
}

// startMirror starts the release server and the registry of a bare lab at the gateway's address.
func (l *Lab) startMirror(ctx context.Context) error {
	if !l.bare() {
		return nil
	}
	mirror := l.record.Artifacts.Mirror
	files, registry := gateway.String()+filesPort, gateway.String()+registryPort
	config := filepath.Join(stateDir(l.name), "registry.yml")
	if err := os.WriteFile(config, fmt.Appendf(nil, registryConfig, mirror.Images, registry), 0o600); err != nil {
		return err
	}
	if err := l.serve(ctx, "releases", files, mirror.Busybox, "httpd", "-f", "-p", files, "-h", mirror.Files); err != nil {
		return err
	}
	return l.serve(ctx, "registry", registry, mirror.Registry, "serve", config)
}

// serve starts a process that ends with the lab, and waits until the address accepts connections.
func (l *Lab) serve(ctx context.Context, name, address string, argv ...string) error {
	procs, err := l.groups.create(l.name, name)
	if err != nil {
		return err
	}
	log := filepath.Join(stateDir(l.name), name+".log")
	spawn := []string{l.record.Artifacts.Keeper, "spawn", log, strings.Join(procs, ","), "--"}
	if err := quietly(l.inLab(ctx, append(spawn, argv...)...)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*bootLimit)
	defer cancel()
	for {
		conn, err := l.Dial(ctx, "tcp", address)
		if err == nil {
			return conn.Close()
		}
		select {
		case <-ctx.Done():
			text, _ := os.ReadFile(log)
			return fmt.Errorf("%s does not listen: %w\n%s", name, err, text)
		case <-time.After(100 * time.Millisecond):
		}
	}
}
