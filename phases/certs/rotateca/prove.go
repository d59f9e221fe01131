package rotateca

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
)

// parallel is how many servers are probed at a time.
const parallel = 32

// probe is a credential, and what servers must do with it.
type probe struct {
	change
	login           Credential
	side            side
	accepted, signs bool
}

// probes returns what proves a stage; that of "" is the state before the rotation.
func (t *Task) probes(ctx context.Context, s stage) (list []probe, err error) {
	for _, c := range t.plan.changes {
		if t.layout.anchors[c.Key] == "" || t.isWorker() {
			continue
		}
		signer := probe{change: c, side: s.signer(), accepted: true, signs: true}
		signer.login, err = t.credential(ctx, c, signer.side, time.Hour)
		if s == withdraw && errors.Is(err, errNoKey) {
			continue // this may be why the rotation was given up
		}
		if err != nil {
			return nil, err
		}
		list = append(list, signer)
		other := probe{change: c, side: s.signer().other()}
		switch retired, ok := t.state.Retired[c.Key]; {
		case s == trust:
			other.accepted = true
			if other.login, err = t.credential(ctx, c, other.side, time.Hour); err != nil {
				return nil, err
			}
			list = append(list, other)
		case s.final() && ok:
			other.login = retired
			list = append(list, other)
		case s.final():
			workflow.Warn(ctx, fmt.Sprintf("this host cannot sign with the %s %s, so it does not test that servers refuse it", other.side, c.Key))
		}
	}
	return list, nil
}

// prove returns a fault that names the servers that do not behave as the stage demands.
func (t *Task) prove(ctx context.Context, s stage, servers []server, limit time.Duration) error {
	probes, err := t.probes(ctx, s)
	if err != nil {
		return err
	}
	_ = retry(ctx, limit, "all servers pass the probes", func(limited context.Context) error {
		var group sync.WaitGroup
		slots := make(chan struct{}, parallel)
		for i := range servers {
			slots <- struct{}{}
			group.Go(func() {
				defer func() { <-slots }()
				if servers[i].failure == nil || limited.Err() == nil { // each is asked at least once
					servers[i].failure = t.examine(ctx, servers[i], probes)
				}
			})
		}
		group.Wait()
		if servers = slices.DeleteFunc(servers, func(s server) bool { return s.failure == nil }); len(servers) > 0 {
			return servers[0].explain()
		}
		return nil
	})
	if ctx.Err() != nil || len(servers) == 0 {
		return context.Cause(ctx)
	}
	var hosts []string
	for _, s := range servers {
		hosts = append(hosts, s.host)
	}
	names := report.Names(slices.Compact(slices.Sorted(slices.Values(hosts))), report.Most)
	if s == "" {
		return faults.CodeUnsafe.Fault("a rotation needs all hosts, and these do not work: "+names, servers[0].explain()).With(
			faults.Here.Run("start or repair them", "hactl status"),
			faults.RemoveLost("or remove those that are lost", "NAME"))
	}
	return faults.CodeUnsafe.Fault(fmt.Sprintf("stage %q is not in effect on %s", s, names), servers[0].explain()).With(
		faults.ChosenHost.Run("start them if they are off, and run there", s.goal().command()),
		faults.RemoveLost("or remove those that are lost", "NAME"))
}

func (t *Task) examine(ctx context.Context, s server, probes []probe) error {
	q := Question{Address: s.address, Path: map[string]string{apiServer: "/api", kubelet: "/healthz"}[s.kind]}
	if s.kind == apiServer {
		data, _ := t.Host.ReadFile(ctx, t.layout.anchors[ClusterCA])
		q.Roots = x509.NewCertPool()
		q.Roots.AppendCertsFromPEM(data)
	}
	probes = slices.DeleteFunc(slices.Clone(probes), func(p probe) bool { return !s.verifies(p.Key) })
	if len(probes) == 0 { // it only has to run
		_, err := t.Ask(ctx, q)
		return err
	}
	for _, p := range probes {
		q.Credential = p.login
		a, err := t.Ask(ctx, q)
		switch {
		case err != nil:
			return err
		case a.Accepted && !p.accepted:
			return fmt.Errorf("it still accepts the %s %s", p.side, p.Key)
		case !a.Accepted && p.accepted:
			return fmt.Errorf("it refuses the %s %s", p.side, p.Key)
		case !p.signs, p.Key == FrontProxyCA:
		case p.Key == ServiceAccount:
			if err := t.examineTokens(ctx, q, p); err != nil {
				return err
			}
		case s.kind == kubelet && !p.Anchors[p.side.other()].issued(a.Served): // it may sign its own
		case !p.Anchors[p.side].issued(a.Served):
			return fmt.Errorf("its certificate is not from the %s %s", p.side, p.Key)
		}
	}
	return nil
}

// examineTokens checks with which key an API server signs.
func (t *Task) examineTokens(ctx context.Context, q Question, p probe) error {
	admin, err := nodefiles.ReadKubeconfig(ctx, t.Host, nodefiles.Conf("admin.conf"))
	if err := cmp.Or(err, admin.Usable()); err != nil {
		return err
	}
	pair, _ := keypair.OfUser(ctx, t.Host, config.KubernetesDir, admin.User)
	key, err := certs.EncodeKey(pair.Key)
	if err != nil || pair.Cert == nil {
		return errors.New("admin.conf has no client certificate with which to request a token")
	}
	q.Credential = Credential{Cert: certs.EncodeCert(pair.Cert), Key: key}
	q.Path, q.Body = "/api/v1/namespaces/kube-public/serviceaccounts/"+probeAccount+"/token", `{"spec":{"expirationSeconds":600}}`
	a, err := t.Ask(ctx, q)
	var request struct{ Status struct{ Token string } }
	if err == nil && (json.Unmarshal(a.Body, &request) != nil || !p.Anchors[p.side].signedToken(request.Status.Token)) {
		return fmt.Errorf("it does not issue tokens with the %s key", p.side)
	}
	return err
}
