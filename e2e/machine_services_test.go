//go:build linux && e2e

package e2e

import (
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// serviceCopy is the hactl that services run.
const serviceCopy = "/opt/hactl-services/hactl"

// TestServices lets systemd run each of hactl's services on one control plane. The subtests
// run in order.
func TestServices(t *testing.T) {
	t.Parallel()
	s := &servicesTest{start(t, nodes.Options{Name: "services", ControlPlanes: 1}).Node("cp-1")}
	s.sh(t, `cat >/root/cluster.yaml <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
controlPlaneEndpoint: 10.77.0.5:8443
encryptionAlgorithm: ECDSA-P256
networking: {podSubnet: `+podCIDR+`}
---
apiVersion: hactl.io/v1alpha1
kind: HighAvailability
loadBalancer: {virtualIP: 10.77.0.5/24}
nodeIdentity: strict
renewCertificates: true
END
		cp /usr/local/bin/hactl /tmp/hactl
		/tmp/hactl init --config /root/cluster.yaml
		/tmp/hactl lb agent install
		/tmp/hactl etcd snapshot schedule enable --plain
		rm /tmp/hactl`)
	t.Run("OriginalGone", s.originalGone)
	t.Run("Directories", s.directories)
	t.Run("Failure", s.failure)
	t.Run("SeesAPIServer", s.seesAPIServer)
	t.Run("Migration", s.migration)
	t.Run("Update", s.update)
	t.Run("Reset", s.reset)
}

type servicesTest struct{ cp *nodes.Node }

func (s *servicesTest) sh(t *testing.T, script string) string {
	t.Helper()
	o := run(t, s.cp, "sh", "-ec", script)
	if o.code != 0 {
		log := run(t, s.cp, "journalctl", "-u", "hactl-*", "-n", "30", "-o", "cat").stdout
		t.Fatalf("exit code %d of %s\n%s%s\n%s", o.code, script, o.stdout, o.stderr, log)
	}
	return strings.TrimSpace(o.stdout)
}

func (s *servicesTest) until(t *testing.T, what, script string) {
	t.Helper()
	eventually(t, time.Minute, what, func() (bool, string) {
		o := run(t, s.cp, "sh", "-ec", script)
		return o.code == 0, o.stdout + o.stderr
	})
}

// daemonsRunInstalled waits until the processes of the services have the installed binary.
func (s *servicesTest) daemonsRunInstalled(t *testing.T) {
	t.Helper()
	s.until(t, "the services to run the installed hactl", `for unit in lb-agent lb-sync node-approver; do
			cmp /usr/local/bin/hactl /proc/$(systemctl show -p MainPID --value hactl-$unit)/exe
		done
		curl -fsk https://127.0.0.1:6444/readyz
		test "$(systemctl is-active hactl-update.service)" = inactive
		flock -n /run/hactl.lock true`)
}

// dropIn changes a unit until remove is called.
func (s *servicesTest) dropIn(t *testing.T, unit, lines string) (remove func()) {
	dir := "/etc/systemd/system/" + unit + ".d"
	s.sh(t, fmt.Sprintf("mkdir %s; echo '%s' >%[1]s/test.conf; systemctl daemon-reload", dir, lines))
	return func() { s.sh(t, "rm -r "+dir+"; systemctl daemon-reload") }
}

// makeDue forgets the cluster's snapshots, so that the next run saves one.
func (s *servicesTest) makeDue(t *testing.T) {
	kubectl(t, s.cp, "-n", "kube-system", "delete", "configmap", "hactl-snapshots", "--ignore-not-found")
}

// originalGone: the services need neither the file that set them up nor valid settings.
func (s *servicesTest) originalGone(t *testing.T) {
	s.makeDue(t)
	s.sh(t, `mkdir -p /etc/hactl; echo 's3-endpont: x' >>/etc/hactl/config.yaml
		rm -rf /var/lib/hactl/snapshots /var/lib/hactl/certs.yaml`)
	defer s.sh(t, "sed -i /s3-endpont/d /etc/hactl/config.yaml")
	for timer, result := range map[string]string{"hactl-certs": "certs.yaml", "hactl-snapshots": "snapshots/*.snapshot"} {
		remove := s.dropIn(t, timer+".timer", "[Timer]\nOnActiveSec=1ms\nRandomizedDelaySec=0")
		s.sh(t, "systemctl restart "+timer+".timer")
		s.until(t, timer+" to run", "ls /var/lib/hactl/"+result+"; test $(systemctl is-active "+timer+") = inactive")
		remove()
	}
	s.sh(t, "systemctl restart hactl-lb-agent hactl-lb-sync hactl-node-approver")
	s.daemonsRunInstalled(t)
}

func (s *servicesTest) directories(t *testing.T) {
	s.sh(t, "mkdir -p /mnt/tmp; mount -t tmpfs tmpfs /mnt/tmp; mkdir /srv/target; ln -s /srv/target /var/link")
	for _, dir := range []string{"/backup", "/root/snapshots", "/root", "/mnt/tmp", "/mnt/tmp/a b", "/var/tmp/x", "/var/link"} {
		s.makeDue(t)
		var r struct {
			Saved    string
			Verified bool
		}
		result(t, s.sh(t, "hactl etcd snapshot schedule enable --plain -o json --directory '"+dir+"'"), &r)
		if path.Dir(r.Saved) != dir || !r.Verified {
			t.Errorf("%s: %+v", dir, r)
		}
		s.sh(t, fmt.Sprintf("hactl certs auto enable --metrics-dir '%s'; rm '%[1]s/hactl_certs.prom' '%s'", dir, r.Saved))
	}
}

// failure: what only the sandbox forbids fails enable, and shows in status.
func (s *servicesTest) failure(t *testing.T) {
	for unit, enable := range map[string]string{
		"hactl-snapshots.service": "hactl etcd snapshot schedule enable --plain --directory /backup",
		"hactl-certs.service":     "hactl certs auto enable --metrics-dir /backup",
	} {
		remove := s.dropIn(t, unit, "[Service]\nReadOnlyPaths=/backup")
		o := run(t, s.cp, strings.Fields(enable)...)
		t.Log(o.stderr)
		if o.code != 1 || !strings.Contains(o.stderr, "read-only file system") {
			t.Errorf("%s: exit code %d", enable, o.code)
		}
		if o := hactl(t, s.cp, "status"); !strings.Contains(o.stdout, unit+" has failed") {
			t.Errorf("status misses the failure:\n%s", o.stdout)
		}
		remove()
		s.sh(t, enable+"; hactl services status")
	}
}

// seesAPIServer: to drain the API server, the renewal service must find its process.
func (s *servicesTest) seesAPIServer(t *testing.T) {
	const check = "[Service]\nExecStart=\nExecStart=/bin/sh -c \"ss -Hltnp sport = :6443 | grep kube-apiserver\"\n"
	remove := s.dropIn(t, "hactl-certs.service", check+"CapabilityBoundingSet=~CAP_SYS_PTRACE")
	if o := run(t, s.cp, "systemctl", "start", "hactl-certs"); o.code == 0 {
		t.Error("the service does not need CAP_SYS_PTRACE")
	}
	remove()
	defer s.dropIn(t, "hactl-certs.service", check)()
	s.sh(t, "systemctl reset-failed hactl-certs; systemctl start hactl-certs")
}

// migration: units of the first release, which run a /tmp/hactl that is gone.
func (s *servicesTest) migration(t *testing.T) {
	for _, unit := range []string{"hactl-certs.service", "hactl-snapshots.service"} {
		if err := s.cp.CopyTo(t.Context(), "../app/node/testdata/units/tmp/"+unit, "/etc/systemd/system/"+unit, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	s.sh(t, `cd /etc/systemd/system
		systemctl disable --now hactl-update.path
		rm -rf hactl-update.* /opt/hactl-services /backup/*
		sed -i 's|`+serviceCopy+`|/usr/local/bin/hactl|' hactl-*.service
		systemctl daemon-reload`)
	if o := hactl(t, s.cp, "status"); !strings.Contains(o.stdout, "/tmp/hactl does not exist") {
		t.Errorf("status misses the dead path:\n%s", o.stdout)
	}
	s.makeDue(t)
	s.sh(t, "hactl node refresh")
	s.daemonsRunInstalled(t)
	s.sh(t, "systemctl start hactl-certs; systemctl start hactl-snapshots; ls /backup/*.snapshot; hactl diff")
	t.Log(s.sh(t, "hactl services status"))
}

// update: the services follow the installed file, unless it is damaged or not root's.
func (s *servicesTest) update(t *testing.T) {
	const failed = "systemctl is-failed hactl-update.service; cmp /root/next " + serviceCopy
	s.sh(t, "cd /usr/local/bin; cp hactl /root/next; echo 1 >>/root/next; cp /root/next hactl")
	s.daemonsRunInstalled(t)
	s.sh(t, "head -c 1000000 /root/next >/usr/local/bin/hactl")
	s.until(t, "a cut file to be refused", failed)
	s.sh(t, `systemctl reset-failed hactl-update.service
		cd /usr/local/bin; cp /root/next new; echo 2 >>new; chown 1000 new; mv new hactl`)
	s.until(t, "a user's file to be refused", failed)
	s.sh(t, "chown root /usr/local/bin/hactl")
	s.daemonsRunInstalled(t)
	s.sh(t, "hactl services status")
}

func (s *servicesTest) reset(t *testing.T) {
	s.sh(t, "hactl reset --force")
	const names = "grep -E 'hactl-(certs|snapshots|update|services|lb-|node-)' || true"
	if left := s.sh(t, "{ find /opt /etc/systemd; systemctl list-units --all; } | "+names); left != "" {
		t.Errorf("left:\n%s", left)
	}
}
