package app_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/app/certs/autorenew"
	"github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/app/recover"
	"github.com/hactl/hactl/app/upgrade"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// TestReleasedData runs the current code on what each release stored on a node.
func TestReleasedData(t *testing.T) { eachRelease(t, "node.txtar", recordRelease, useRelease) }

func useRelease(t *testing.T, r release) {
	for name, test := range map[string]func(releasedNode, *testing.T){
		"Snapshot":           releasedNode.restoresSnapshot,
		"CertificateArchive": releasedNode.importsCertificates,
		"Journal":            releasedNode.readsJournal,
		"ConfigMaps":         releasedNode.readsConfigMaps,
		"Units":              releasedNode.managesUnits,
		"NoDrift":            releasedNode.findsNoDrift,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(loadRelease(t, r), t) })
		})
	}
}

// emptyNodeWith returns a machine without a cluster that has a released file at /archive.
func emptyNodeWith(t *testing.T, r release, name string) releasedNode {
	n := newReleasedNode(t, r)
	n.File("/archive", string(r.read(t, name)), 0o600)
	time.Sleep(time.Hour) // simulated: the recording is over
	return n
}

func askPassphrase() (config.Secret, error) { return releasedPassphrase, nil }

func (n releasedNode) restoresSnapshot(t *testing.T) {
	in := recover.RestoreInput{File: "/archive", Config: config.NewInit(), Passphrase: askPassphrase}
	in.DryRun = true
	r, err := recover.Restore(t.Context(), emptyNodeWith(t, n.of, "cluster.snapshot").app, in, noTitle, apptest.Silent)
	succeed(t, err)
	got := r.(*recover.RestoreResult)
	if got.Endpoint != apptest.Virtual || !slices.Equal(got.Workers, []string{"worker-1"}) {
		t.Errorf("restored endpoint %s and workers %q", got.Endpoint, got.Workers)
	}
}

func (n releasedNode) importsCertificates(t *testing.T) {
	other := emptyNodeWith(t, n.of, "certs.age")
	_, err := certs.Import(t.Context(), other.app, certs.ImportInput{From: "/archive", Passphrase: askPassphrase}, apptest.Silent)
	succeed(t, err)
	for _, name := range []string{"ca.crt", "ca.key", "front-proxy-ca.key", "etcd/ca.key", "sa.key"} {
		if file := config.DefaultCertsDir + "/" + name; !bytes.Equal(other.Read(file), n.Read(file)) {
			t.Errorf("%s differs from the exported file", file)
		}
	}
}

func (n releasedNode) readsJournal(t *testing.T) {
	j, err := nodefiles.ReadJournal(t.Context(), n.Host)
	succeed(t, err)
	if j == nil || j.Use != nodefiles.UseInit || j.Node != "cp-1" || j.EtcdDataDir != "/var/lib/etcd" || len(j.Patches) != 1 {
		t.Fatalf("the journal is %+v", j)
	}
	in := releasedInput()
	in.Config.Cluster.Networking.DNSDomain = "other.local"
	if _, _, err := n.Init(in); err == nil || !strings.Contains(err.Error(), "dnsDomain") {
		t.Errorf("init with another configuration: %v", err)
	}
	in = releasedInput()
	in.Config.Cluster.NodeIdentity = config.IdentityCheck
	n.MustInit(in)
}

func (n releasedNode) readsConfigMaps(t *testing.T) {
	c, _, err := publish.FetchJoin(t.Context(), n.API, time.Second)
	succeed(t, err)
	succeed(t, publish.FetchOwn(t.Context(), n.API, time.Second, c))
	if c.RenewCertificates != config.On || c.NodeIdentity != config.IdentityCheck || c.LoadBalancer.Address() != "10.0.0.100/24" {
		t.Errorf("hactl-config has %+v", c.HighAvailability)
	}
	r, err := rollout.Read(t.Context(), n.API, time.Second)
	succeed(t, err)
	before, err := r.Configuration()
	succeed(t, err)
	if before == nil || before.NodeIdentity != "" || !slices.Equal(r.Nodes, []string{"cp-1"}) {
		t.Errorf("hactl-rollout has %+v", r)
	}
	snapshots, err := autosnapshot.ReadRecord(t.Context(), n.API)
	succeed(t, err)
	if e := snapshots["cp-1"]; e.Every != 12*time.Hour || e.Time.IsZero() {
		t.Errorf("hactl-snapshots has %+v", snapshots)
	}
	_, err = upgrade.Refresh(t.Context(), n.app, upgrade.ReconfigureInput{IgnorePreflight: []string{"all"}}, noTitle, apptest.Silent)
	succeed(t, err)
	n.findsNoDrift(t)
}

func (n releasedNode) managesUnits(t *testing.T) {
	timer := autosnapshot.Setup{Host: n.Host}
	timer.Recorded(t.Context())
	if every := timer.Every; every != 12*time.Hour {
		t.Errorf("the snapshot interval is %s, want 12h", every)
	}
	_, err := autorenew.Set(t.Context(), n.app, autorenew.Input{Disable: true}, apptest.Silent)
	succeed(t, err)
	_, err = etcd.SnapshotSchedule(t.Context(), n.app, etcd.SnapshotScheduleInput{Disable: true}, apptest.Silent)
	succeed(t, err)
	for _, unit := range []string{"certs.service", "certs.timer", "snapshots.service", "snapshots.timer"} {
		if n.Text(t, "/etc/systemd/system/hactl-"+unit) != "" {
			t.Errorf("hactl-%s was not removed", unit)
		}
	}
}

// What the release wrote must not look like a manual change, which would block upgrades.
// The two changes that it adopted are still known.
func (n releasedNode) findsNoDrift(t *testing.T) {
	for all, want := range map[bool][]string{false: nil, true: {schedulerManifest, "Deployment kube-system/coredns"}} {
		r, err := upgrade.Diff(t.Context(), n.app, upgrade.DiffInput{All: all}, noTitle, apptest.Silent)
		succeed(t, err)
		var got []string
		for _, d := range r.Differences {
			got = append(got, d.Name)
		}
		if !slices.Equal(got, want) || len(r.Problems) > 0 {
			t.Errorf("diff with all=%v: %+v and problems %+v, want %q", all, r.Differences, r.Problems, want)
		}
	}
}
