package recover

import (
	"cmp"
	"context"
	"net"
	"strings"
	"testing"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	appetcd "github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/workflow"
)

// rehearse runs a restore of the archive as a dry run on an empty machine.
func rehearse(t *testing.T, data []byte, in RestoreInput) (*RestoreResult, *apptest.Log, error) {
	w, log := apptest.NewWorld(t), &apptest.Log{}
	w.Balancer = func(context.Context) (net.Conn, error) { return nil, apptest.RefusedDial() }
	w.File("/saved", string(data), 0o600)
	in.File, in.Config, in.DryRun = "/saved", cmp.Or(in.Config, config.NewInit()), true
	r, err := Restore(t.Context(), &app.App{Ports: w.Ports()}, in, func(string) {}, func(e workflow.Event) {
		log.Events = append(log.Events, e)
	})
	result, _ := r.(*RestoreResult)
	return result, log, err
}

func TestRestoreOrigin(t *testing.T) {
	apptest.Cluster(t, func(t *testing.T, old *apptest.World) {
		const pki = config.DefaultCertsDir
		files, err := appetcd.ClusterFiles(t.Context(), app.NewMachine(old.Ports(), false), pki)
		if err != nil {
			t.Fatal(err)
		}
		list, err := certs.ParseCerts(files[pki+"/ca.crt"])
		if err != nil {
			t.Fatal(err)
		}
		pins := []string{certs.Pin(list[0])}
		good := archiveWith(old, files, "3.7.1", nil)
		locked := archiveWith(old, files, "3.7.1", &sealed.Lock{Passphrase: "a long passphrase", Work: 10})
		files[pki+"/ca.key"] = files[pki+"/sa.key"]
		otherKey := archiveWith(old, files, "3.7.1", nil)
		delete(files, pki+"/ca.key")
		for name, c := range map[string]struct {
			data    []byte
			pins    []string
			warns   bool
			refusal string
		}{
			"Pinned":       {data: good, pins: pins},
			"Passphrase":   {data: locked},
			"Unproven":     {data: good, warns: true},
			"OtherCluster": {data: good, pins: []string{"sha256:" + strings.Repeat("0", 64)}, refusal: "is not of the cluster"},
			"OtherKey":     {data: otherKey, pins: pins, refusal: "does not show"},
			"NoKey":        {data: archiveWith(old, files, "3.7.1", nil), pins: pins, refusal: "does not show"},
		} {
			_, log, err := rehearse(t, c.data, RestoreInput{
				Pins: c.pins, Passphrase: func() (config.Secret, error) { return "a long passphrase", nil },
			})
			if (err != nil) != (c.refusal != "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("%s: got %v, want %q", name, err, c.refusal)
			}
			if got := log.Warns("--ca-cert-hash"); got != c.warns {
				t.Errorf("%s: warns %t", name, got)
			}
		}
	})
}
