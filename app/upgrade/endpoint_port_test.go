package upgrade

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/phases/etcd/snapshot"
	"github.com/hactl/hactl/templates/lbfiles"
)

// balancedPlane is a control plane with the endpoint 10.0.0.100:8443, whose HAProxy serves the ports of its file.
type balancedPlane struct {
	*plane
	// closed is a port that its firewall refuses.
	closed uint16
}

func onBalancedPlane(t *testing.T, test func(*balancedPlane)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		machine := apptest.NewBalanced(apptest.NewWorld(t), "10.0.0.11")
		machine.MustInit(apptest.BalancedInput())
		registered := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-1"}}
		err := machine.API.Get(t.Context(), registered)
		time.Sleep(time.Minute) // the world's kubelet replaces the Node after its last restart
		apptest.SetServers(t, machine.API, "10.0.0.11")
		p := &balancedPlane{plane: &plane{World: machine.World, app: &app.App{Ports: machine.With(machine.Ports())}}}
		p.must(errors.Join(err, p.API.Set(registered)))
		p.app.DialTCP = func(_ context.Context, _, address string) (net.Conn, error) {
			at := netip.MustParseAddrPort(address)
			isClosed := at.Port() == p.closed && !at.Addr().IsLoopback()
			if at.Port() == config.DefaultBindPort || slices.Contains(p.ports(), at.Port()) && !isClosed {
				return p.Serve(), nil
			}
			return nil, apptest.RefusedDial()
		}
		members := etcdtest.NewMemory("cp-1", "https://10.0.0.11:2380")
		p.app.DialEtcd = func(context.Context, host.Files, string, []string) (etcd.Cluster, func() error, error) {
			return members, func() error { return nil }, nil
		}
		p.app.DialSource = func(context.Context, host.Files, etcd.Credentials, []string) (snapshot.Source, func() error, error) {
			return copyable{members}, func() error { return nil }, nil
		}
		p.Host.HandleService(config.KubeletUnit, func(host.ServiceAction) error { return nil })
		p.startPods()
		test(p)
	})
}

func (p *balancedPlane) ports() []uint16 { return lbfiles.Ports(p.Read(apptest.HaproxyFile)) }

func (p *balancedPlane) serves(want ...uint16) {
	p.T.Helper()
	if got := p.ports(); !slices.Equal(got, want) {
		p.T.Errorf("HAProxy has the ports %v, want %v", got, want)
	}
}

func withPort(port uint16) EndpointInput {
	return EndpointInput{Endpoint: config.HostPort{Host: "10.0.0.100", Port: port}}
}

func (p *balancedPlane) set(in EndpointInput) error {
	r, err := SetEndpoint(p.T.Context(), p.app, in, func(string) {}, p.notify)
	if err == nil && len(r.Unnamed) > 0 {
		return fmt.Errorf("it waits for %v", r.Unnamed)
	}
	return err
}

func TestControlPlaneServesBothPortsUntilOneIsForgotten(t *testing.T) {
	onBalancedPlane(t, func(p *balancedPlane) {
		p.refused(func() error { return p.set(withPort(config.DefaultBindPort)) }, faults.CodeUsage, "port of the API server")

		p.closed = 17443
		if err := p.set(withPort(17443)); err == nil || app.Explain(err).Code != faults.CodePreflight {
			t.Errorf("the endpoint moves to a closed port: %v", err)
		}
		p.serves(8443, 17443)

		in := withPort(18443)
		p.must(p.set(in))
		p.serves(18443, 8443)
		if !p.has(apptest.SyncFile, "--other-ports=8443") {
			t.Errorf("the service would drop a port:\n%s", p.Read(apptest.SyncFile))
		}
		const own = "apiVersion: hactl.io/v1alpha1\nkind: HighAvailability\nloadBalancer: {virtualIP: 10.0.0.100/25}\n"
		p.must(p.apply(clusterDoc + "controlPlaneEndpoint: 10.0.0.100:18443\n---\n" + own))
		p.serves(18443, 8443)

		in.ForgetOld = true
		p.must(p.set(in))
		p.serves(18443)
	})
}

// A refresh follows each kill, because it writes whatever the cluster's configuration says by then.
func TestKilledChangeOfThePortKeepsTheOldOne(t *testing.T) {
	stride := int64(1)
	if testing.Short() {
		stride = 17
	}
	for change, isLast := int64(1), false; !isLast && !t.Failed(); change += stride {
		onBalancedPlane(t, func(p *balancedPlane) {
			p.Dead.Store(true)
			p.Fuse.Store(change)
			err := p.set(withPort(17443))
			if isLast = p.Fuse.Load() > 0; isLast {
				p.must(err)
			}
			p.Dead.Store(false)
			p.Fuse.Store(0)
			_, err = Refresh(p.T.Context(), p.app, ReconfigureInput{}, func(string) {}, p.notify)
			if err != nil || !slices.Contains(p.ports(), 8443) {
				p.T.Fatalf("after a kill at change %d, a refresh leaves the ports %v: %v", change, p.ports(), err)
			}
			if err := p.set(withPort(17443)); err != nil {
				p.T.Fatalf("after a kill at change %d: %v", change, app.Explain(err))
			}
			p.serves(17443, 8443)
		})
	}
}
