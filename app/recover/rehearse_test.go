package recover

import (
	"context"
	"math/rand/v2"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	appetcd "github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/faults"
)

func hashOfCA(w *apptest.World) string {
	list, err := certs.ParseCerts(w.MustRead(config.DefaultCertsDir + "/ca.crt"))
	if err != nil {
		w.T.Fatal(err)
	}
	return certs.Pin(list[0])
}

// For any snapshot, key and pin, the rehearsal on a control plane changes nothing, and accepts only what is
// whole and of its cluster.
func TestRehearsalRefusesBeforeAReset(t *testing.T) {
	const passphrase = "a long passphrase"
	var foreign []byte
	var foreignCA string
	synctest.Test(t, func(t *testing.T) {
		other := apptest.NewWorld(t)
		other.Must(apptest.Input())
		foreign, foreignCA = archive(other, "3.7.1", nil), hashOfCA(other)
	})
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		w.Must(apptest.Input())
		own, good := hashOfCA(w), archive(w, "3.7.1", nil)
		without := func(file string) []byte {
			files, err := appetcd.ClusterFiles(t.Context(), app.NewMachine(w.Ports(), false), config.DefaultCertsDir)
			if err != nil {
				t.Fatal(err)
			}
			delete(files, config.DefaultCertsDir+"/"+file)
			return archiveWith(w, files, "3.7.1", nil)
		}
		type saved struct {
			data        []byte
			ca, refusal string
			locked      bool
		}
		snapshots := []saved{{data: good, ca: own}, {data: foreign, ca: foreignCA, refusal: `in the cluster "kubernetes" with the CA ` + foreignCA}}
		seeds := len(snapshots)
		if !testing.Short() { // each has 16 MiB
			snapshots = append(snapshots,
				saved{data: archive(w, "3.7.1", &sealed.Lock{Passphrase: passphrase, Work: 10}), ca: own, locked: true},
				saved{data: good[:len(good)/2], refusal: "its end is missing"},
				saved{data: archive(w, "3.9.0", nil), ca: own, refusal: "is of etcd 3.9.0"},
				saved{data: without("sa.key"), ca: own, refusal: "does not have all certificates"},
				saved{data: without("ca.key"), ca: own, refusal: "but not the CA's key"})
			seeds = len(snapshots) + 3
		}
		w.Balancer = func(context.Context) (net.Conn, error) { return nil, apptest.RefusedDial() }
		before := w.Snapshot()
		for seed := range uint64(seeds) {
			random, c := rand.New(rand.NewPCG(seed, 0)), snapshots[int(seed)%len(snapshots)]
			key, pin := config.Secret(passphrase), ""
			if int(seed) >= len(snapshots) {
				key, pin = []config.Secret{passphrase, "another passphrase"}[random.IntN(2)], []string{own, foreignCA}[random.IntN(2)]
			}
			w.File("/saved", string(c.data), 0o600)
			in := RestoreInput{File: "/saved", Config: config.NewInit(), Pins: strings.Fields(pin), Passphrase: func() (config.Secret, error) { return key, nil }}
			_, err := Rehearse(t.Context(), &app.App{Ports: w.Ports()}, in, Replaced{CAs: []string{own}}, apptest.Silent)
			w.Gone("/saved")
			if diff := cmp.Diff(before, w.Snapshot()); diff != "" {
				t.Errorf("seed %d has changed the machine: -before +after\n%s", seed, diff)
			}
			wrongInput := c.locked && key != passphrase || pin != "" && pin != c.ca
			if err == nil || !wrongInput && c.refusal == "" {
				if (err == nil) != (!wrongInput && c.refusal == "") {
					t.Errorf("seed %d: got %v, want %q", seed, err, c.refusal)
				}
				continue
			}
			x := app.Explain(err)
			if x.Code != faults.CodeUnsafe && x.Code != faults.CodeUsage || !wrongInput && !strings.Contains(x.What+x.Why, c.refusal) {
				t.Errorf("seed %d: got %+v, want %q", seed, x, c.refusal)
			}
		}
		w.File("/saved", string(foreign), 0o600)
		in, rotated := RestoreInput{File: "/saved", Config: config.NewInit()}, Replaced{CAs: []string{own, foreignCA}}
		if _, err := Rehearse(t.Context(), &app.App{Ports: w.Ports()}, in, rotated, apptest.Silent); err != nil {
			t.Errorf("a snapshot with an earlier CA of the hosts: %v", err)
		}
	})
}
