package app_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path"
	"runtime"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/host"
)

const (
	unitDir     = "/etc/systemd/system/"
	etcdUnit    = "hactl-etcd.service"
	kineUnit    = "hactl-kine.service"
	haproxyUnit = "haproxy.service"

	programDir   = "/usr/local/bin/"
	kineSettings = "/etc/kubernetes/kine.env"
	haproxyFile  = "/etc/haproxy/haproxy.cfg"
	// nextRunc works, and brokenRunc starts no pod.
	nextRunc, brokenRunc = "v1.5.3", "v1.5.4"
)

// pairUnits are the services that the world can have, in the order of a boot.
var pairUnits = []string{haproxyUnit, kineUnit, etcdUnit, config.KubeletUnit}

func (w *pairWorld) unit(name string) host.ServiceStatus {
	status, _ := w.Host.Services().Status(context.Background(), name)
	return status
}

func (w *pairWorld) isActive(unit string) bool { return w.unit(unit).Active }

// onStart lets a unit start only if works returns true.
func (w *pairWorld) onStart(unit string, works func() bool) {
	w.Host.HandleService(unit, func(a host.ServiceAction) error {
		starts := a == host.RestartService || a == host.StartService && !w.isActive(unit)
		if !starts || works() {
			return nil
		}
		w.Host.SetService(unit, host.ServiceStatus{Enabled: true, Failed: true, Detail: "failed/failed"})
		return errors.New(unit + " has exited")
	})
}

func (w *pairWorld) serveUnits() {
	w.onStart(config.KubeletUnit, func() bool {
		w.load("kubelet")
		return len(w.file(kubeletConfig)) > 0 && !w.isBroken(kubeletConfig) && !w.isBroken(kubeletDefaults)
	})
	w.onStart(kineUnit, func() bool { return w.file(kineSettings) != nil })
	w.onStart(haproxyUnit, func() bool { return len(w.file(haproxyFile)) > 0 })
	w.onStart(etcdUnit, func() bool {
		command := string(w.file(unitDir + etcdUnit))
		if !w.etcdCanStart(command) || len(w.file(pki+"etcd/server.key")) == 0 {
			return false
		}
		w.load("etcd")
		w.etcdVersion.Store(new(strings.Fields(string(w.file(programDir + "etcd")))[3]))
		w.startEtcd(command)
		return true
	})
}

func (w *pairWorld) servePrograms() {
	w.File("/proc/filesystems", "nodev\toverlay\n", 0o444)
	for _, setting := range []string{"bridge-nf-call-iptables", "bridge-nf-call-ip6tables"} {
		w.File("/proc/sys/net/bridge/"+setting, "1\n", 0o644)
	}
	for _, name := range []string{"systemd-run", "haproxy", "sysctl", "modprobe"} {
		w.Host.Handle(name, func([]string) ([]byte, error) { return nil, nil })
	}
	w.Host.Handle("systemctl", func(argv []string) ([]byte, error) {
		if argv[1] == "restart" && slices.Contains(argv, etcdUnit) {
			_ = w.Host.Services().Restart(context.Background(), etcdUnit) // nobody waits for it
		}
		return nil, nil
	})
	w.Host.Handle(programDir+"crictl", func([]string) ([]byte, error) {
		if w.isBroken(programDir + "runc") {
			return nil, errors.New("runc create failed")
		}
		return nil, nil
	})
}

// script begins each program, which prints the rest of its content.
const script = "#!/bin/sh\n"

func (w *pairWorld) install(name, content string) { w.File(programDir+name, script+content, 0o755) }

// publish puts a release file and its sum on the mirror.
func (w *pairWorld) publish(project, version, name, sums, content string) {
	dir := path.Join("/mirror/github.com", project, "releases/download", version)
	w.File(dir+"/"+name, content, 0o644)
	w.File(dir+"/"+sums, fmt.Sprintf("%x  %s\n", sha256.Sum256([]byte(content)), name), 0o644)
}

func (w *pairWorld) publishRunc() {
	for version, content := range map[string]string{nextRunc: "runc " + nextRunc, brokenRunc: broken + " " + brokenRunc} {
		w.publish("opencontainers/runc", version, "runc."+runtime.GOARCH, "runc.sha256sum", script+content)
	}
}

func (w *pairWorld) publishEtcd() {
	const content = script + "etcd Version: " + nextEtcd
	var file bytes.Buffer
	compressed := gzip.NewWriter(&file)
	archive := tar.NewWriter(compressed)
	for _, name := range []string{"etcd", "etcdctl", "etcdutl"} {
		succeed(w.T, archive.WriteHeader(&tar.Header{Name: "etcd/" + name, Mode: 0o755, Size: int64(len(content))}))
		succeed(w.T, only(archive.Write([]byte(content))))
	}
	succeed(w.T, errors.Join(archive.Close(), compressed.Close()))
	w.publish("etcd-io/etcd", "v"+nextEtcd, "etcd-v"+nextEtcd+"-linux-"+runtime.GOARCH+".tar.gz", "SHA256SUMS", file.String())
}
