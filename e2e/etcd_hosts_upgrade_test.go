//go:build linux && e2e && soak

package e2e

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestEtcdHostsUpgrade takes three etcd hosts from 3.5 to 3.7: with an upgrade of Kubernetes, on the hosts, and by the file.
func TestEtcdHostsUpgrade(t *testing.T) {
	t.Parallel()
	const mirror = build.MirrorDir
	programs := map[string]string{}
	for _, version := range []string{"3.5.21", "3.5.32", "3.6.5", "3.6.16", "3.7.0"} {
		dir, err := build.EtcdPrograms(t.Context(), build.Options{Progress: t.Output()}, version)
		if err != nil {
			t.Fatal(err)
		}
		programs[version] = dir
	}
	f := startFleet(t, nodes.Options{Name: "etcd-upgrade", ControlPlanes: 1, EtcdHosts: 3, From: "v1.33", To: "v1.34"}, "single")
	installCrictl(t, f.Lab)
	f.edit(t, "v1.37.1", f.Versions().Kubernetes)
	f.edit(t, "kind: Hosts\n", localMirror)
	f.useLabNetwork(t)
	f.file += threeEtcdHosts
	hosts := []*nodes.Node{f.Node("etcd-1"), f.Node("etcd-2"), f.Node("etcd-3")}
	publish := func(n *nodes.Node, version string, program []byte) {
		name := "etcd-v" + version + "-linux-" + runtime.GOARCH
		if err := n.WriteFile(t.Context(), "/root/program", program, 0o755); err != nil {
			t.Fatal(err)
		}
		must(t, n, "sh", "-ec", `mkdir -p $0/$1; cd $0; mv /root/program $1/etcd; cp /bin/true $1/etcdctl; cp /bin/true $1/etcdutl
			tar -I 'gzip -1' -cf $1.tar.gz $1; sha256sum $1.tar.gz >SHA256SUMS`, mirror+"/github.com/etcd-io/etcd/releases/download/v"+version, name)
	}
	for version, dir := range programs {
		program, err := os.ReadFile(filepath.Join(dir, "etcd"))
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range hosts {
			publish(n, version, program)
		}
	}
	for _, n := range hosts {
		must(t, n, "sh", "-ec", "rm /usr/local/bin/etcd; cp "+mirror+"/*/*/*/*/*/v3.5.32/*/etcd /usr/local/bin")
	}
	f.change(t, "apply --skip-check")
	run := func(t *testing.T, want string) {
		t.Helper()
		if status := must(t, hosts[0], "hactl", "etcd", "status"); strings.Count(status, want) != 3 {
			t.Errorf("not all members run %s:\n%s", want, status)
		}
	}
	t.Run("Broken", func(t *testing.T) {
		publish(hosts[0], "3.5.99", []byte("#!/bin/sh\n[ \"$1\" = --version ] && echo etcd Version: 3.5.99\n"))
		if o := hactl(t, hosts[0], "etcd", "upgrade", "3.5.99", "--mirror", mirror); o.code != 1 || !strings.Contains(o.stderr, "it runs 3.5.32 again") {
			t.Errorf("exit code %d:\n%s", o.code, o.stderr)
		}
		run(t, "3.5.32")
		mustHactl(t, hosts[0], "etcd", "snapshot", "inspect", "/var/lib/hactl/before-etcd-upgrade.snapshot")
	})
	prerequisite(t, "Rollback", func(t *testing.T) {
		for _, n := range hosts {
			mustHactl(t, n, "etcd", "upgrade", "3.5.21", "--mirror", mirror, "--no-snapshot")
		}
		run(t, "3.5.21")
	})
	endpoint := f.Node("cp-1").Address().String() + ":6443"
	prerequisite(t, "Apply", func(t *testing.T) {
		const apply = "apply --skip-check --allow-outage --adopt-kubelets --no-snapshot"
		f.edit(t, f.Versions().Kubernetes, f.Next().Kubernetes)
		f.besideClients(t, endpoint, hosts[0], func() { // the only API server restarts later
			f.killEverywhereAt(t, apply, "etcd-2: etcd upgrade 3.6.18: member progress", "upgrade apply.*started")
		})
		f.change(t, apply)
		run(t, "3.6.5") // the mirror lacks 3.6.18
	})
	t.Run("Alone", func(t *testing.T) {
		f.besideClients(t, endpoint, hosts[0], func() {
			for _, n := range hosts { // to 3.6.16
				t.Log(mustHactl(t, n, "etcd", "upgrade", "3.7.0", "--mirror", mirror).stdout)
			}
			f.edit(t, "software: {", "software: {etcd: 3.7.0, ")
			f.change(t, "apply --skip-check")
		})
		run(t, "3.7.0")
		if o := hactl(t, hosts[0], "etcd", "upgrade", "3.6.16", "--mirror", mirror); o.code != 3 {
			t.Errorf("back to 3.6: exit code %d:\n%s", o.code, o.stderr)
		}
	})
}
