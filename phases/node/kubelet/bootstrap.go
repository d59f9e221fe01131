package kubelet

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path"
	"strconv"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// BootstrapPhase is phase kubelet-wait-bootstrap: the kubelet has got a client
// certificate of its own and is healthy; then the way that let it in until
// then is closed. Task.Join must be set.
func BootstrapPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name:  "kubelet-wait-bootstrap",
		Flags: []string{"cri-socket"}, Worker: true,
		Title:  "wait until the kubelet has joined the cluster",
		Reads:  []string{path.Join(config.KubernetesDir, "kubelet.conf"), "health of the kubelet"},
		Writes: []string{path.Join(config.KubernetesDir, bootstrapFile) + " is removed"},
		Skip: func(t *Task) string {
			if t.Join.Bootstrap == nil {
				return "the kubelet's certificate was signed on this node"
			}
			if t.Join.Imagined {
				return "in a dry run no kubelet gets in"
			}
			return ""
		},
		Observe: observeBootstrap,
		Apply:   applyBootstrap,
	}
}

func observeBootstrap(ctx context.Context, t *Task) (workflow.State, error) {
	if _, err := t.Host.Stat(ctx, t.bootstrapConf()); !errors.Is(err, fs.ErrNotExist) {
		return workflow.Missing, err
	}
	in, err := t.access(ctx)
	if err != nil || in.reason != "" {
		return workflow.Missing, err
	}
	url, err := t.healthURL(ctx)
	return workflow.DoneIf(err == nil && (url == "" || t.answersHealthy(ctx, url)), err)
}

// answersHealthy asks again after a timeout: a kubelet that has just joined is busy.
func (t *Task) answersHealthy(ctx context.Context, url string) bool {
	return wait.For(ctx, wait.Busy, wait.Condition{
		What: "the kubelet answers",
		Check: func(ctx context.Context) (bool, string, error) {
			err := t.Healthy(ctx, url)
			if late, ok := errors.AsType[net.Error](err); ok && late.Timeout() {
				return false, err.Error(), nil
			}
			return err == nil, "", err
		},
	}) == nil
}

func applyBootstrap(ctx context.Context, t *Task) error {
	w := &watched{Task: t, began: time.Now()}
	if s, err := t.Host.Services().Status(ctx, config.KubeletUnit); err == nil {
		w.restarts = s.Restarts
	}
	if err := wait.For(ctx, t.Join.Limit, w.certificate()); err != nil {
		return w.notApproved(ctx, err)
	}
	if err := w.registerSoon(ctx); err != nil {
		return err
	}
	url, err := t.healthURL(ctx)
	if err != nil {
		return err
	}
	if url != "" {
		if err := wait.For(ctx, t.HealthLimit, w.healthy(url)); err != nil {
			return err
		}
	}
	if err := t.Host.Remove(ctx, t.bootstrapConf()); err != nil {
		return fmt.Errorf("remove the kubelet's first credentials: %w", err)
	}
	return nil
}

// registerSoon has the kubelet register its node now if its certificate came so late
// that its tries have become rare. One that an earlier run has started is taken
// to be as old as the wait.
func (w *watched) registerSoon(ctx context.Context) error {
	started := w.started
	if started.IsZero() {
		started = w.began
	}
	did, err := w.registerNow(ctx, started)
	if did {
		workflow.Report(ctx, "the certificate came late: restarting the kubelet, so that it registers its node now")
	}
	return err
}

// watched is the kubelet during one wait.
type watched struct {
	*Task
	began    time.Time
	restarts int       // before
	looked   time.Time // when crashed asked systemd
	asked    time.Time // when signing asked the API server
	request  string    // what became of the signing request
	found    *certificatesv1.CertificateSigningRequest
}

func (w *watched) certificate() wait.Condition {
	return wait.Condition{
		What:      "the kubelet has its certificate",
		LimitName: "timeouts.tlsBootstrap",
		Peek: func(ctx context.Context) bool {
			in, err := w.access(ctx)
			return err == nil && in.reason == ""
		},
		Check: func(ctx context.Context) (bool, string, error) {
			in, err := w.access(ctx)
			if err != nil || in.reason == "" {
				return err == nil, "", err
			}
			if err := w.crashed(ctx); err != nil {
				return false, "", err
			}
			if request := w.signing(ctx); request != "" {
				return false, request, nil
			}
			return false, in.reason, nil
		},
	}
}

func (w *watched) healthy(url string) wait.Condition {
	return wait.Condition{
		What:      "the kubelet is healthy",
		LimitName: "timeouts.kubeletHealthCheck",
		Check: func(ctx context.Context) (bool, string, error) {
			err := w.Healthy(ctx, url)
			if err == nil {
				return true, "", nil
			}
			return false, err.Error(), w.crashed(ctx)
		},
	}
}

// healthURL is where the kubelet serves its health, as it is configured and
// patched; "" if it does not.
func (t *Task) healthURL(ctx context.Context) (string, error) {
	k, err := t.configuration(ctx)
	if err != nil || k.HealthzPort == nil {
		return "", err
	}
	address, port := k.HealthzBindAddress, strconv.Itoa(int(*k.HealthzPort))
	settings := kubeletconf.Read(ctx, t.Host)
	for field, value := range map[string]*string{"healthzBindAddress": &address, "healthzPort": &port} {
		if o, found := settings.Override(ctx, t.Host, field); found {
			*value = o.Value
		}
	}
	if port == "0" {
		return "", nil
	}
	return fmt.Sprintf("http://%s/healthz", net.JoinHostPort(address, port)), nil
}

// login is what kubelet.conf says.
type login struct {
	reason string // why the kubelet cannot log in with it, "" if it can
	ca     []byte // whom it trusts
}

// access looks whether the kubelet can log in with kubelet.conf. The kubelet
// writes that file before it has the certificate that the file points to
// (k8s.io/kubernetes v1.37, pkg/kubelet/certificate/bootstrap), so the file
// alone says nothing.
func (t *Task) access(ctx context.Context) (login, error) {
	conf, err := nodefiles.ReadKubeconfig(ctx, t.Host, t.conf())
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return login{reason: "no kubelet.conf yet"}, nil
	case errors.Is(err, nodefiles.ErrNotKubeconfig):
		return login{reason: "kubelet.conf cannot be read"}, nil
	case err != nil:
		return login{}, err
	case conf.Usable() != nil:
		return login{reason: "kubelet.conf has no user"}, nil
	}
	var e login
	cluster, user := conf.Cluster, conf.User
	e.ca, err = nodefiles.Content(ctx, t.Host, t.ConfDir, cluster.CertificateAuthorityData, cluster.CertificateAuthority)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return e, err
	}
	pair, problems := keypair.OfUser(ctx, t.Host, t.ConfDir, user)
	if err := problems.Unread(); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return e, err
	}
	e.reason = t.unusable(pair, problems)
	return e, nil
}

func (t *Task) now() time.Time {
	if t.Join != nil && t.Join.Now != nil {
		return t.Join.Now()
	}
	return time.Now()
}

// unusable says why a certificate and key cannot be used, "" if they can.
func (t *Task) unusable(pair certs.Pair, problems keypair.Problems) string {
	switch {
	case problems.Unread() != nil, len(problems) == 0 && (pair.Cert == nil || pair.Key == nil):
		return "no certificate yet"
	case len(problems) > 0:
		return problems[0].Error()
	case !certs.SamePublicKey(pair.Key.Public(), pair.Cert.PublicKey):
		return "its key does not belong to its certificate"
	case t.now().After(pair.Cert.NotAfter):
		return "its certificate has expired"
	}
	return ""
}
