package status

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/app/repair"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/health"
)

func TestCommandsNameAStaleCopyOfAdminConf(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const admin, copied = "/etc/kubernetes/admin.conf", "/root/.kube/config"
		var said string
		hear := func(e workflow.Event) { said += e.Reason + "\n" }
		names := func(command string, want bool, err error) {
			t.Helper()
			if err != nil || strings.Contains(said, "-o root "+admin+" "+copied) != want {
				t.Errorf("%s: %v\n%s", command, err, said)
			}
			said = ""
		}
		earlier := apptest.NewWorld(t)
		earlier.Must(apptest.Input())
		w := apptest.NewWorld(t)
		w.File(copied, string(earlier.Read(admin)), 0o600)
		_, err := bootstrap.Init(t.Context(), &app.App{Ports: w.Ports()}, apptest.Input(), func(string) {}, hear)
		names("a new init", true, err)

		w.File(copied, string(w.Read(admin)), 0o600)
		a := w.Renewal(time.Hour)
		_, err = certs.Renew(t.Context(), a, certs.RenewInput{Items: []string{"admin.conf"}, DryRun: true}, hear)
		names("a dry run", false, err)
		_, err = certs.Renew(t.Context(), a, certs.RenewInput{Items: []string{"admin.conf"}}, hear)
		names("a renewal", true, err)
		_, err = repair.Repair(t.Context(), a, repair.Input{DryRun: true}, hear)
		names("a repair", true, err)

		a.DialEtcd = func(context.Context, host.Files, string, []string) (etcd.Cluster, func() error, error) {
			return etcdtest.NewMemory("cp-1", "https://10.0.0.11:2380"), func() error { return nil }, nil
		}
		a.AskServer = func(context.Context, string, netip.Addr, []byte) (health.Answer, error) {
			return health.Answer{}, apptest.RefusedDial()
		}
		s, err := Status(t.Context(), a, Input{})
		if err != nil {
			t.Fatal(err)
		}
		said = strings.Join(s.Advice.Texts(), "\n")
		names("status", true, nil)
	})
}
