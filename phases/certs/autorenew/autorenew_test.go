package autorenew_test

import (
	"context"
	"crypto/x509"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/nodecerts"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/certs/autorenew"
)

const (
	kubeletClientFile = "/var/lib/kubelet/pki/kubelet-client-current.pem"
	kubeletOwnFile    = "/var/lib/kubelet/pki/kubelet.crt"
)

const (
	pki     = config.KubernetesDir + "/pki"
	day     = 24 * time.Hour
	apiCert = pki + "/apiserver.crt"
)

// node has certificates of 100 days. Their ages in days are by file.
func node(t *testing.T, ages map[string]int) *hosttest.Memory {
	h := hosttest.NewMemory()
	h.SetService(config.KubeletUnit, host.ServiceStatus{Exists: true, Active: true})
	key, err := certs.NewKey(certs.ECDSAP256)
	check(t, err)
	for file, age := range ages {
		began := time.Now().Add(-time.Duration(age) * day)
		ca, err := certs.NewAuthority(certs.AuthoritySpec{CommonName: "kubernetes", Validity: 1000 * day}, key, began)
		check(t, err)
		leaf, err := ca.Issue(certs.Leaf{CommonName: "x", Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}, Validity: 100 * day}, key, began)
		check(t, err)
		check(t, h.WriteFile(t.Context(), file, certs.EncodeCert(leaf.Cert), 0o600))
	}
	return h
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestRun: what is due is renewed while no other node does so; what the kubelet has to
// renew is judged.
func TestRun(t *testing.T) {
	cases := map[string]struct {
		reason  string
		ages    map[string]int
		worker  bool
		noAPI   bool
		skips   bool
		fails   error
		renewed []string
		events  []string
		says    string
	}{
		"Young":  {reason: "nothing is due", ages: map[string]int{apiCert: 69}},
		"Due":    {reason: "past 70 %", ages: map[string]int{apiCert: 71}, renewed: []string{"apiserver"}, events: []string{"renew in the turn of cp-1"}},
		"Alone":  {reason: "without an API there is no turn", ages: map[string]int{apiCert: 101}, noAPI: true, renewed: []string{"apiserver"}, events: []string{"renew"}},
		"Fails":  {reason: "the error is that of the renewal", ages: map[string]int{apiCert: 71}, fails: errors.New("no space left"), events: []string{"renew in the turn of cp-1"}, says: "no space left"},
		"Client": {reason: "the kubelet renews it by itself, until 90 %", ages: map[string]int{kubeletClientFile: 90}},
		"Foreign": {
			reason: "another machine has its CA's key", ages: map[string]int{apiCert: 71}, skips: true,
			events: []string{"renew in the turn of cp-1"}, says: "this node cannot renew " + apiCert,
		},
		"LateClient": {
			reason: "the kubelet should have renewed it", ages: map[string]int{kubeletClientFile: 96}, worker: true,
			says: "the kubelet has not renewed " + kubeletClientFile,
		},
		"ControlPlaneServing": {
			reason: "the kubelet's own certificate alone starts a renewal", ages: map[string]int{kubeletOwnFile: 71},
			renewed: []string{"apiserver"}, events: []string{"renew in the turn of cp-1"},
		},
		"WorkerServing": {
			reason: "the kubelet makes a new one when it starts", ages: map[string]int{kubeletOwnFile: 71}, worker: true,
			renewed: []string{nodecerts.KubeletServing}, events: []string{"kubelet restarts"},
		},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var events []string
				h, api := node(t, c.ages), kubetest.NewMemory()
				api.HandleRaw("/readyz", func() ([]byte, error) {
					if c.noAPI {
						return nil, errors.New("connection refused")
					}
					return []byte("ok"), nil
				})
				h.HandleService(config.KubeletUnit, func(host.ServiceAction) error { events = append(events, "kubelet restarts"); return nil })
				r := &autorenew.Run{Host: h, Node: "cp-1", CertDir: pki, API: api, Now: time.Now}
				if !c.worker {
					r.Renew = func(ctx context.Context) ([]string, error) {
						event := "renew"
						l := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "hactl-etcd-join"}}
						if api.Get(ctx, l) == nil && l.Spec.HolderIdentity != nil {
							event += " in the turn of " + *l.Spec.HolderIdentity
						}
						events = append(events, event)
						if c.fails != nil {
							return nil, c.fails
						}
						if c.skips {
							return nil, nil
						}
						return []string{"apiserver"}, h.Remove(ctx, apiCert)
					}
				}
				err := workflow.Run(t.Context(), autorenew.RunPhases(), r, workflow.Options{})
				if (err != nil) != (c.says != "") || err != nil && !strings.Contains(err.Error(), c.says) {
					t.Errorf("%s: %v", c.reason, err)
				}
				if diff := cmp.Diff(c.renewed, r.Record.Renewed) + cmp.Diff(c.events, events); diff != "" {
					t.Errorf("%s: -want +got\n%s", c.reason, diff)
				}
			})
		})
	}
}

// TestEndingCA: a certificate does not outlive its CA. So a timer that renewed all others would end
// with a cluster in which nothing works, and have reported success each day.
func TestEndingCA(t *testing.T) {
	for left, says := range map[time.Duration]string{40 * day: "", 10 * day: "hactl certs renew etcd-ca"} {
		key, err := certs.NewKey(certs.ECDSAP256)
		check(t, err)
		ca, err := certs.NewAuthority(certs.AuthoritySpec{CommonName: "etcd-ca", Validity: 3650 * day}, key, time.Now().Add(left-3650*day))
		check(t, err)
		h, api := node(t, map[string]int{apiCert: 1}), kubetest.NewMemory()
		check(t, h.WriteFile(t.Context(), pki+"/etcd/ca.crt", certs.EncodeCert(ca.Cert), 0o600))
		r := &autorenew.Run{Host: h, Node: "cp-1", CertDir: pki, API: api, Now: time.Now}
		err = workflow.Run(t.Context(), autorenew.RunPhases(), r, workflow.Options{})
		var fault *faults.Fault
		if (err != nil) != (says != "") ||
			err != nil && (!errors.As(err, &fault) || !strings.Contains(strings.Join(fault.Fixes.Texts(), " "), says)) {
			t.Errorf("the CA ends in %s: %v", left, err)
		}
	}
}

// TestLocked: a command that has locked this node may have its turn, too, which stays with it.
func TestLocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, api := node(t, map[string]int{apiCert: 71}), kubetest.NewMemory()
		api.HandleRaw("/readyz", func() ([]byte, error) { return nil, nil })
		_, end, err := membership.Turn{API: api, Name: "cp-1", Limit: time.Minute}.Hold(t.Context())
		check(t, err)
		defer end()
		r := &autorenew.Run{Host: h, Node: "cp-1", CertDir: pki, API: api, Now: time.Now, Renew: func(context.Context) ([]string, error) {
			return nil, &host.LockedError{}
		}}
		var locked *host.LockedError
		if err := workflow.Run(t.Context(), autorenew.RunPhases(), r, workflow.Options{}); !errors.As(err, &locked) {
			t.Error(err)
		}
		if !(membership.Turn{API: api, Name: "cp-1"}).Held(t.Context()) {
			t.Error("the other command has lost its turn")
		}
	})
}

func TestLostTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := kubetest.NewMemory()
		api.HandleRaw("/readyz", func() ([]byte, error) { return nil, nil })
		r := &autorenew.Run{Host: node(t, map[string]int{apiCert: 71}), Node: "cp-1", CertDir: pki, API: api, Now: time.Now}
		r.Renew = func(ctx context.Context) ([]string, error) {
			other := "cp-2"
			l := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: membership.LeaseName}}
			l.Spec.HolderIdentity = &other
			check(t, api.Set(l))
			time.Sleep(time.Minute)
			return nil, ctx.Err()
		}
		if err := workflow.Run(t.Context(), autorenew.RunPhases(), r, workflow.Options{}); !errors.Is(err, membership.ErrTurnLost) {
			t.Errorf("got %v, want the loss of the turn", err)
		}
	})
}

// TestReport: a run that failed is in the record, in the metrics and in an Event.
func TestReport(t *testing.T) {
	for name, failure := range map[string]string{"Works": "", "Fails": "the CA has \"no\" key\nat all"} {
		t.Run(name, func(t *testing.T) {
			h, api := node(t, map[string]int{apiCert: 1}), kubetest.NewMemory()
			r := &autorenew.Run{Host: h, Node: "cp-1", CertDir: pki, API: api, Metrics: "/metrics", Now: time.Now}
			r.Record = autorenew.Record{Began: time.Unix(1800000000, 0).UTC(), Renewed: []string{"apiserver"}, Error: failure}
			check(t, workflow.Run(t.Context(), autorenew.ReportPhases(), r, workflow.Options{}))

			got, err := autorenew.ReadRecord(t.Context(), h)
			check(t, err)
			if diff := cmp.Diff(&r.Record, got); diff != "" {
				t.Errorf("record: -want +got\n%s", diff)
			}
			failed, events := "hactl_certs_renewal_failed 0", 0
			if failure != "" {
				failed, events = "hactl_certs_renewal_failed 1", 1
			}
			data, err := h.ReadFile(t.Context(), "/metrics/hactl_certs.prom")
			check(t, err)
			for _, line := range []string{failed, "hactl_certs_renewal_timestamp_seconds 1800000000", `hactl_certs_expiry_timestamp_seconds{name="apiserver",path="` + apiCert + `"} `} {
				if !strings.Contains(string(data), "\n"+line) {
					t.Errorf("metrics lack %q:\n%s", line, data)
				}
			}
			list := &corev1.EventList{}
			check(t, api.List(t.Context(), list, "default", ""))
			if len(list.Items) != events || events > 0 && (list.Items[0].Message != failure || list.Items[0].InvolvedObject.Name != "cp-1") {
				t.Errorf("events: %+v", list.Items)
			}
		})
	}
}

// TestTimer: the timer is written once, runs the more often the shorter certificates
// live, and leaves nothing behind.
func TestTimer(t *testing.T) {
	h := node(t, map[string]int{apiCert: 1})
	h.SetService(autorenew.Timer, host.ServiceStatus{Exists: true})
	s := &autorenew.Setup{Host: h, CertDir: pki, Metrics: "/metrics", Executable: func() (string, error) { return "/usr/local/bin/hactl", nil }}
	run := func(p workflow.Phase[autorenew.Setup]) (changed int) {
		check(t, workflow.Run(t.Context(), []workflow.Phase[autorenew.Setup]{p}, s, workflow.Options{Notify: func(e workflow.Event) {
			if e.Kind == workflow.Finished {
				changed++
			}
		}}))
		return changed
	}
	if run(autorenew.EnablePhase()) != 1 || run(autorenew.EnablePhase()) != 0 {
		t.Error("the second run is not the one that changes nothing")
	}
	for file, want := range map[string]string{"hactl-certs.timer": "OnCalendar=daily\n", "hactl-certs.service": "certs auto run --metrics-dir=/metrics\n"} {
		data, err := h.ReadFile(t.Context(), "/etc/systemd/system/"+file)
		if check(t, err); !strings.Contains(string(data), want) {
			t.Errorf("%s lacks %q:\n%s", file, want, data)
		}
	}
	if status, err := h.Services().Status(t.Context(), autorenew.Timer); err != nil || !status.Active || !status.Enabled {
		t.Errorf("the timer is %+v, %v", status, err)
	}
	run(autorenew.DisablePhase())
	if info, err := h.Stat(t.Context(), "/etc/systemd/system"); err == nil && slices.ContainsFunc(info.Names, func(n string) bool { return strings.HasPrefix(n, "hactl") }) {
		t.Errorf("left: %q", info.Names)
	}
}
