package kubelet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/port/wait"
)

const (
	// maxExits is the number of ends during a wait after which the kubelet
	// is taken to be broken and not only early.
	maxExits = 2
	// patience is how long a certificate usually takes; after it, the
	// signing request is looked for, each interval once.
	patience = 3 * time.Second
	interval = 2 * time.Second
)

// crashed returns why the kubelet will not get in, nil if it still can. It asks systemd twice a
// second at most.
func (w *watched) crashed(ctx context.Context) error {
	if time.Since(w.looked) < 500*time.Millisecond {
		return nil
	}
	w.looked = time.Now()
	return crashlog.ServiceCrashed(ctx, w.Host, "the kubelet", config.KubeletUnit, w.restarts, maxExits)
}

// signing says what became of the kubelet's signing request, "" if that is
// not known or not interesting yet.
func (w *watched) signing(ctx context.Context) string {
	now := time.Now()
	if w.Join.API == nil || now.Sub(w.began) < patience {
		return ""
	}
	if now.Sub(w.asked) >= interval {
		w.asked = now
		w.request = w.describeRequest(ctx)
	}
	return w.request
}

func (w *watched) describeRequest(ctx context.Context) string {
	// Many nodes may join at once, so each lists the requests of all only until it knows its own.
	if w.found != nil && w.Join.API.Get(ctx, w.found) == nil && !ended(w.found) {
		return requestState(w.found)
	}
	list := &certificatesv1.CertificateSigningRequestList{}
	if err := w.Join.API.List(ctx, list, "", ""); err != nil {
		return ""
	}
	var newest *certificatesv1.CertificateSigningRequest
	for i := range list.Items {
		r := &list.Items[i]
		if w.asksFor(r) && (newest == nil || newest.CreationTimestamp.Before(&r.CreationTimestamp)) {
			newest = r
		}
	}
	w.found = newest
	if newest == nil {
		return "the kubelet has not asked for a certificate"
	}
	return requestState(newest)
}

// asksFor says whether the request is for the client certificate of this
// node's kubelet.
func (w *watched) asksFor(r *certificatesv1.CertificateSigningRequest) bool {
	if r.Spec.SignerName != certificatesv1.KubeAPIServerClientKubeletSignerName {
		return false
	}
	parsed, err := certs.ParseRequest(r.Spec.Request)
	return err == nil && parsed.Subject.CommonName == "system:node:"+w.name()
}

// ended says whether the kubelet has to make another request.
func ended(r *certificatesv1.CertificateSigningRequest) bool {
	return slices.ContainsFunc(r.Status.Conditions, func(c certificatesv1.CertificateSigningRequestCondition) bool {
		return c.Type != certificatesv1.CertificateApproved
	})
}

func requestState(r *certificatesv1.CertificateSigningRequest) string {
	approved := false
	for _, c := range r.Status.Conditions {
		if c.Status == corev1.ConditionFalse {
			continue
		}
		switch c.Type {
		case certificatesv1.CertificateDenied:
			return "the signing request " + r.Name + " was denied"
		case certificatesv1.CertificateFailed:
			return "the signing request " + r.Name + " failed: " + textfile.Foreign(c.Message)
		case certificatesv1.CertificateApproved:
			approved = true
		}
	}
	switch {
	case !approved:
		return "the signing request " + r.Name + " is not approved"
	case len(r.Status.Certificate) == 0:
		return "the signing request " + r.Name + " is approved, but not signed"
	}
	return ""
}

// notApproved adds to a timeout what can be done about it.
func (w *watched) notApproved(ctx context.Context, err error) error {
	var timeout *wait.TimeoutError
	if !errors.As(err, &timeout) {
		return err
	}
	var why error
	if timeout.Last != "" {
		why = errors.New(timeout.Last + crashlog.Tail(crashlog.Journal(ctx, w.Host, config.KubeletUnit)))
	}
	return faults.CodeTimeout.Fault(fmt.Sprintf("the kubelet did not get a certificate within %s", timeout.Limit), why,
		append([]string{
			"look at the signing requests, on a control-plane node: kubectl get csr; approve with: kubectl certificate approve NAME",
			"if they are neither approved nor signed, restore the permissions: hactl init phase bootstrap-token; then see the log of kube-controller-manager",
			"look at: journalctl -xeu kubelet",
		}, timeout.Fix()...)...)
}
