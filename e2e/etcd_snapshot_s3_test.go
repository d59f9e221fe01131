//go:build linux && e2e

package e2e

import (
	"os"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// storageScript starts the storage with TLS on a disk of 300 MB, with the empty bucket
// backup. Its unfinished uploads are files below .sgwtmp.
const storageScript = `mkdir -p /srv/s3 && mount -t tmpfs -o size=300m tmpfs /srv/s3 && mkdir -p /srv/s3/data/backup /srv/s3/meta && cd /root
openssl req -x509 -newkey rsa:2048 -nodes -keyout s3.key -out s3.crt -days 9 -subj /CN=s3 -addext subjectAltName=DNS:s3.example.com 2>/dev/null
cat > /etc/systemd/system/s3.service <<EOF
[Service]
Environment=ROOT_ACCESS_KEY=backup ROOT_SECRET_KEY=change-me-0123456789
ExecStart=/usr/local/bin/storage /root/s3.crt /root/s3.key /srv/s3/data /srv/s3/meta
EOF
systemctl daemon-reload && systemctl start s3`

// uploading ends when an upload has begun.
const uploading = `until find /srv/s3/data/backup/.sgwtmp/multipart -type f 2>/dev/null | grep -q .; do :; done; `

// TestSnapshotS3 saves snapshots to a real S3-compatible storage, and disturbs the uploads.
func TestSnapshotS3(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "s3", ControlPlanes: 1, Workers: 1})
	s := startBucket(t, lab)
	mustHactl(t, s.cp, "init", "--pod-network-cidr", podCIDR)
	s.local = path.Base(firstSnapshot(t, s.cp))
	// Three parts of an upload.
	must(t, s.cp, "sh", "-c", "for i in $(seq 36); do head -c 750000 /dev/urandom | base64 -w 0 | "+strings.Join(etcdctlCommand("put"), " ")+" /fill/$i || exit 1; done")

	p := openPage(t, lab, "etcd-snapshots.md")
	t.Run("Page", func(t *testing.T) { p.section(t, "Keep snapshots in a bucket") })
	if t.Failed() {
		return
	}
	for _, sub := range []struct {
		name string
		test func(*testing.T)
	}{
		{"Refused", s.refused}, {"Killed", s.killed}, {"Full", s.full}, {"Restarted", s.restarted}, {"Away", s.away}, {"Prune", s.prune}, {"Timer", s.timer},
	} {
		t.Run(sub.name, sub.test)
	}
}

type bucket struct {
	cp, server *nodes.Node
	// local is the name of the snapshot that the default timer has saved on cp.
	local string
}

// startBucket starts the storage on worker-1, and lets cp-1 trust it.
func startBucket(t *testing.T, lab *nodes.Lab) *bucket {
	t.Helper()
	program, err := build.Storage(t.Context(), build.Options{Progress: os.Stderr})
	if err != nil {
		t.Fatal(err)
	}
	if err := lab.Node("worker-1").CopyTo(t.Context(), program, "/usr/local/bin/storage", 0o755); err != nil {
		t.Fatal(err)
	}
	s := &bucket{cp: lab.Node("cp-1"), server: lab.Node("worker-1")}
	must(t, s.server, "sh", "-c", storageScript)
	must(t, s.cp, "sh", "-c", "mkdir -p /etc/hactl && echo "+s.server.Address().String()+" s3.example.com >> /etc/hosts")
	copyFile(t, s.server, "/root/s3.crt", s.cp, "/etc/hactl/s3-ca.crt")
	if err := s.cp.WriteFile(t.Context(), "/etc/hactl/passphrase", []byte(typed+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return s
}

const production = "s3://backup/production"

// save saves a snapshot while a script runs on the storage.
func (s *bucket) save(t *testing.T, script string) outcome {
	t.Helper()
	done := make(chan struct{})
	go func() {
		defer close(done)
		if o := run(t, s.server, "timeout", "60", "sh", "-c", script); o.code != 0 {
			t.Errorf("%s: exit code %d\n%s", script, o.code, o.stderr)
		}
	}()
	o := hactl(t, s.cp, "etcd", "snapshot", "save", "--directory", production, "--passphrase-file", "/etc/hactl/passphrase")
	<-done
	t.Logf("exit code %d after %.1f s\n%s%s", o.code, o.took.Seconds(), o.stdout, o.stderr)
	return o
}

// names lists the snapshots in the bucket.
func (s *bucket) names(t *testing.T, dir string) (names []string) {
	t.Helper()
	var r struct{ Snapshots []struct{ Name string } }
	result(t, mustHactl(t, s.cp, "etcd", "snapshot", "list", "--directory", dir, "-o", "json").stdout, &r)
	for _, one := range r.Snapshots {
		names = append(names, one.Name)
	}
	return names
}

// unchanged verifies that a failed upload has left nothing, neither here nor there.
func (s *bucket) unchanged(t *testing.T, before []string, o outcome) {
	t.Helper()
	if o.code != 1 || !strings.Contains(o.stderr, "  fix ") {
		t.Errorf("exit code %d, or no fix", o.code)
	}
	if after := s.names(t, production); len(after) != len(before) {
		t.Errorf("snapshots before: %q, after: %q", before, after)
	}
	if left := must(t, s.cp, "sh", "-c", "ls -A "+snapshotDir+" 2>/dev/null; ls -A /var/tmp | grep hactl || true"); left != s.local {
		t.Errorf("left on the node: %s, want only %s", left, s.local)
	}
}

func (s *bucket) refused(t *testing.T) {
	must(t, s.cp, "sh", "-c", "cd /etc/hactl && sed s/change/wrong/ s3-credentials > wrong && sed 's/= backup/= other/' s3-credentials > unknown && cp wrong readable && chmod 600 wrong unknown && chmod 644 readable")
	for _, c := range []struct {
		args []string
		says string
	}{
		{[]string{"--directory", "s3://missing"}, "create the bucket"},
		{[]string{"--directory", production, "--s3-credentials-file", "/etc/hactl/wrong"}, "correct the credentials"},
		{[]string{"--directory", production, "--s3-credentials-file", "/etc/hactl/unknown"}, "correct the credentials"},
		{[]string{"--directory", production, "--s3-credentials-file", "/etc/hactl/readable"}, "chmod 600"},
		{[]string{"--directory", production, "--s3-ca-file", "/etc/kubernetes/pki/ca.crt"}, "--s3-ca-file"},
		{[]string{"--directory", production, "--s3-region", "moon-1"}, "--s3-region"},
	} {
		if o := hactl(t, s.cp, append([]string{"etcd", "snapshot", "list"}, c.args...)...); o.code == 0 || !strings.Contains(o.stderr, c.says) || strings.Contains(o.stderr, "-me-0123") {
			t.Errorf("%q: exit code %d, want %q\n%s", c.args, o.code, c.says, o.stderr)
		}
	}
}

// killed ends hactl during an upload. The next snapshot removes what is left of it.
func (s *bucket) killed(t *testing.T) {
	before := s.names(t, production)
	go func() {
		// The storage stands still, so that the upload cannot end.
		run(t, s.server, "timeout", "60", "sh", "-c", uploading+"pkill -STOP -x storage")
		run(t, s.cp, "pkill", "-KILL", "-x", "hactl")
		run(t, s.server, "pkill", "-CONT", "-x", "storage")
	}()
	if o := hactl(t, s.cp, "etcd", "snapshot", "save", "--directory", production, "--passphrase-file", "/etc/hactl/passphrase"); o.code != 137 && o.code != -1 {
		t.Errorf("hactl was not killed: exit code %d\n%s", o.code, o.stderr)
	}
	eventually(t, 20*time.Second, "the storage", func() (bool, string) {
		o := hactl(t, s.cp, "etcd", "snapshot", "list", "--directory", production)
		return o.code == 0, o.stderr
	})
	if after := s.names(t, production); len(after) != len(before) {
		t.Errorf("snapshots before: %q, after: %q", before, after)
	}
	const unfinished = "find /srv/s3/data/backup/.sgwtmp/multipart -type f | wc -l"
	if must(t, s.server, "sh", "-c", unfinished) == "0" {
		t.Error("the killed upload has left nothing, so this test proves nothing")
	}
	if o := s.save(t, "true"); o.code != 0 {
		t.Error("the next snapshot was not saved")
	}
	if left := must(t, s.server, "sh", "-c", unfinished); left != "0" {
		t.Errorf("%s parts of the killed upload are left", left)
	}
}

// full lets the storage answer with errors half-way, because its disk is full.
func (s *bucket) full(t *testing.T) {
	before := s.names(t, production)
	must(t, s.server, "sh", "-c", "fallocate -l $(($(df --output=avail -B1 /srv/s3 | tail -1) - 20000000)) /srv/s3/filler")
	o := s.save(t, "true")
	must(t, s.server, "rm", "/srv/s3/filler")
	s.unchanged(t, before, o)
}

// restarted restarts the storage half-way, which delays the snapshot.
func (s *bucket) restarted(t *testing.T) {
	if o := s.save(t, uploading+"systemctl kill -s KILL s3; sleep 3; systemctl reset-failed s3; systemctl start s3"); o.code != 0 {
		t.Error("the snapshot was not saved")
	}
}

// away ends the storage half-way.
func (s *bucket) away(t *testing.T) {
	before := s.names(t, production)
	o := s.save(t, uploading+"systemctl kill -s KILL s3")
	must(t, s.server, "sh", "-c", "systemctl reset-failed s3; systemctl start s3")
	eventually(t, 20*time.Second, "the storage", func() (bool, string) {
		o := hactl(t, s.cp, "etcd", "snapshot", "list", "--directory", production)
		return o.code == 0, o.stderr
	})
	s.unchanged(t, before, o)
}

func (s *bucket) prune(t *testing.T) {
	mustHactl(t, s.cp, "etcd", "snapshot", "prune", "--directory", production, "--keep", "1")
	left := s.names(t, production)
	if len(left) != 1 {
		t.Fatalf("left: %q", left)
	}
	if o := hactl(t, s.cp, "etcd", "snapshot", "delete", left[0], "--directory", production); o.code != 5 {
		t.Errorf("the last snapshot was deleted: exit code %d\n%s", o.code, o.stderr)
	}
}

// timer lets the unit save a snapshot in its sandbox.
func (s *bucket) timer(t *testing.T) {
	const dir = "s3://backup/scheduled"
	mustHactl(t, s.cp, "etcd", "snapshot", "schedule", "enable", "--directory", dir, "--passphrase-file", "/etc/hactl/passphrase")
	if names := s.names(t, dir); len(names) != 1 {
		t.Errorf("enable has saved %q", names)
	}
	must(t, s.server, "sh", "-c", "rm /srv/s3/data/backup/scheduled/*")
	kubectl(t, s.cp, "-n", "kube-system", "delete", "configmap", "hactl-snapshots")
	o := run(t, s.cp, "systemctl", "start", "hactl-snapshots.service")
	if names := s.names(t, dir); o.code != 0 || len(names) != 1 {
		t.Errorf("the unit has saved %q\n%s", names, run(t, s.cp, "journalctl", "-u", "hactl-snapshots", "-n", "50").stdout)
	}
	if left := must(t, s.cp, "sh", "-c", "ls -A "+snapshotDir+" 2>/dev/null || true"); left != s.local {
		t.Errorf("left on the node: %s, want only %s", left, s.local)
	}
}
