package upgrade

import (
	"context"
	"crypto/x509"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
)

// TestEarlierServer: after a change that was interrupted once the cluster had it, other nodes can use
// an endpoint that this node's admin.conf does not have. They have to leave it, too.
func TestEarlierServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		w.Must(apptest.Input()) // with lb.example.com in admin.conf
		m := app.NewMachine(w.Ports(), false)
		defer m.Close()
		for endpoint, want := range map[config.HostPort]string{
			{}: "https://lb.example.com:6443", {Host: "lb2.example.com", Port: 8443}: "https://lb2.example.com:8443", {Host: "lb2.example.com"}: "https://lb2.example.com:6443",
		} {
			if got := earlierServer(t.Context(), m, endpoint, "https://10.0.0.11:6443"); got != want {
				t.Errorf("%v: got %s, want %s", endpoint, got, want)
			}
		}
	})
}

// A control plane that is down is in no list of the cluster's endpoints. It would come back with a
// certificate that lacks the new name.
func TestUnnamedDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		w.Must(apptest.Input())
		apptest.SetServers(t, w.API, "10.0.0.11")
		for name, address := range map[string]string{"cp-1": "10.0.0.11:6443", "cp-2": "10.0.0.12:6443"} {
			if err := w.API.Set(
				&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{config.ControlPlaneRole: ""}}},
				&corev1.Pod{ObjectMeta: metav1.ObjectMeta{
					Namespace: metav1.NamespaceSystem, Name: "kube-apiserver-" + name, Labels: map[string]string{"component": "kube-apiserver", "tier": "control-plane"},
					Annotations: map[string]string{roster.APIServerAddress: address},
				}, Spec: corev1.PodSpec{NodeName: name}},
			); err != nil {
				t.Fatal(err)
			}
		}
		p := w.Ports()
		p.DialTCP = func(_ context.Context, _, address string) (net.Conn, error) {
			if address != "10.0.0.11:6443" {
				return nil, apptest.RefusedDial()
			}
			return w.Serve(), nil
		}
		m := app.NewMachine(p, false)
		defer m.Close()
		m.API = w.API
		if list, err := serversWithout(t.Context(), m, "lb2.example.com"); err == nil || !strings.Contains(err.Error(), "cp-2") {
			t.Errorf("only %v lack the name, and cp-2 was not asked: %v", list, err)
		}
	})
}

// behindEndpoint is an API that gives its answers to /readyz in turn, each after a delay, and
// repeats the last one.
type behindEndpoint struct {
	kube.API
	delay   time.Duration
	answers []error
}

func (b *behindEndpoint) Raw(ctx context.Context, _ string) ([]byte, error) {
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(b.delay):
	}
	answer := b.answers[0]
	if len(b.answers) > 1 {
		b.answers = b.answers[1:]
	}
	return nil, answer
}

func TestLeadsToCluster(t *testing.T) {
	notReady := apierrors.NewInternalError(errors.New("[-]etcd failed"))
	for name, c := range map[string]struct {
		api  behindEndpoint
		says string // "" if the endpoint works
	}{
		"Busy":         {api: behindEndpoint{delay: 5 * time.Second, answers: []error{nil}}},
		"Restarting":   {api: behindEndpoint{answers: []error{apptest.RefusedDial(), notReady, nil}}},
		"Refused":      {api: behindEndpoint{answers: []error{apptest.RefusedDial()}}, says: "connection refused"},
		"Silent":       {api: behindEndpoint{delay: time.Hour, answers: []error{nil}}, says: "timed out"},
		"OtherCluster": {api: behindEndpoint{answers: []error{x509.UnknownAuthorityError{}, nil}}, says: "unknown authority"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := apptest.NewWorld(t).Ports()
				p.DialAPI = func(host.Files, string, []string) kube.API { return &c.api }
				m := app.NewMachine(p, false)
				defer m.Close()
				err := leadsToCluster(t.Context(), m, "https://lb2.example.com:6443")
				var fault interface{ Code() faults.Code }
				switch {
				case c.says == "" && err == nil:
				case c.says == "" || !errors.As(err, &fault) || fault.Code() != faults.CodePreflight || !strings.Contains(err.Error(), c.says):
					t.Errorf("want %q, got %v", c.says, err)
				}
			})
		})
	}
}
