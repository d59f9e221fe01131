package identity

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/jobstatus"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// automatic is the ClusterRoleBinding with which kube-controller-manager approves every
	// request of a token (kubeadm v1.37, phases/bootstraptoken/node). An upgrade with
	// kubeadm brings it back.
	automatic = "kubeadm:node-autoapprove-bootstrap"
	// registers is how long a kubelet with a new certificate may take to register its node.
	// Until then, its name is not new.
	registers = time.Minute
	// interval is how often an approver looks without an event.
	interval = 5 * time.Second
	leaseOf  = "hactl-node-approver"
	// silence is how long the Lease may stay as it is while an approver works.
	silence = 30 * time.Second
)

// Approver decides about the certificates of kubelets that join with a bootstrap token. One
// approver of a cluster works at a time.
type Approver struct {
	// API has the rights of an administrator.
	API kube.API
	// Node is the name of the control plane that it runs on.
	Node string
	// Strict reports whether the cluster has config.IdentityStrict. If not, the approver
	// decides about no client certificate.
	Strict func(ctx context.Context) (bool, error)
	// Hardened, if set, returns the configuration of a cluster with config.ProfileHardened, and nil
	// for any other. With one, the approver also decides about serving certificates.
	Hardened func(ctx context.Context) (*config.Cluster, error)
	Now      func() time.Time
	// Report gets each decision, and what goes wrong. It may be called for the same error again.
	Report func(kind workflow.Kind, text string)

	machines *registry
	pruned   time.Time
	seen     map[string]verdict // by the name of a serving request
}

// Run works until ctx ends.
func (a *Approver) Run(ctx context.Context) error {
	changes, err := a.API.Watch(ctx, &certificatesv1.CertificateSigningRequest{})
	if err != nil {
		return err
	}
	turn := membership.Turn{API: a.API, Name: a.Node, Now: a.Now, Lease: leaseOf, What: "this control plane approves certificates", Limit: math.MaxInt64}
	for ctx.Err() == nil {
		held, end, err := turn.Hold(ctx)
		if err != nil {
			return stopped(ctx, err)
		}
		a.Report(workflow.Progress, "this control plane approves the certificates of new nodes")
		a.work(held, turn, changes)
		jobstatus.Note(ctx, nil) // the job is another control plane's now
		end()
	}
	return nil
}

// stopped returns no error if ctx has ended.
func stopped(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// work decides until another control plane has the turn.
func (a *Approver) work(ctx context.Context, turn membership.Turn, changes <-chan struct{}) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for turn.Held(ctx) {
		err := errors.Join(a.look(ctx), a.lookServing(ctx))
		if err != nil && ctx.Err() == nil {
			a.Report(workflow.Warning, err.Error())
		}
		if kube.Temporary(err) { // the API's failure, not the approver's
			err = nil
		}
		jobstatus.Note(ctx, err)
		select {
		case <-ctx.Done():
			return
		case <-changes:
		case <-tick.C:
		}
	}
}

// look decides about all requests that wait. An error with one does not keep it from the others.
func (a *Approver) look(ctx context.Context) error {
	if strict, err := a.Strict(ctx); err != nil || !strict {
		return err
	}
	binding := &rbacv1.ClusterRoleBinding{ObjectMeta: metav1.ObjectMeta{Name: automatic}}
	err := a.API.Get(ctx, binding)
	if err == nil {
		a.Report(workflow.Progress, "removing ClusterRoleBinding "+automatic+", which approves every certificate")
		err = a.API.Delete(ctx, binding)
	}
	var failed []error
	if err != nil && !apierrors.IsNotFound(err) {
		failed = append(failed, fmt.Errorf("remove ClusterRoleBinding %s: %w", automatic, err))
	}
	if err := a.loadRegistry(ctx); err != nil {
		return errors.Join(append(failed, fmt.Errorf("update ConfigMap kube-system/%s: %w", registryName, err))...)
	}
	list := &certificatesv1.CertificateSigningRequestList{}
	if err := a.API.List(ctx, list, "", ""); err != nil {
		return errors.Join(append(failed, fmt.Errorf("list signing requests: %w", err))...)
	}
	slices.SortFunc(list.Items, func(x, y certificatesv1.CertificateSigningRequest) int {
		return cmp.Or(x.CreationTimestamp.Compare(y.CreationTimestamp.Time), strings.Compare(x.Name, y.Name))
	})
	for i := range list.Items {
		r := &list.Items[i]
		name := nodeOf(r)
		if name == "" || condition(r, certificatesv1.CertificateApproved, certificatesv1.CertificateDenied) != nil {
			continue
		}
		if err := a.decide(ctx, r, name, list.Items); err != nil {
			failed = append(failed, fmt.Errorf("decide about signing request %s: %w", r.Name, err))
		}
	}
	return errors.Join(failed...)
}

// nodeOf returns the name of the node whose kubelet gets the certificate, "" for a request
// that no bootstrap token has made or that is not for a kubelet. These are the rules of the
// approver and the signer in kube-controller-manager (kubernetes v1.37,
// pkg/controller/certificates/approver, pkg/apis/certificates/helpers.go).
func nodeOf(r *certificatesv1.CertificateSigningRequest) string {
	if r.Spec.SignerName != certificatesv1.KubeAPIServerClientKubeletSignerName || !slices.Contains(r.Spec.Groups, config.NodeGroup) {
		return ""
	}
	for _, u := range r.Spec.Usages {
		if u != certificatesv1.UsageDigitalSignature && u != certificatesv1.UsageKeyEncipherment && u != certificatesv1.UsageClientAuth {
			return ""
		}
	}
	x, err := certs.ParseRequest(r.Spec.Request)
	if err != nil || !slices.Equal(x.Subject.Organization, []string{nodeGroup}) || hasNames(x) {
		return ""
	}
	name, _ := strings.CutPrefix(x.Subject.CommonName, nodeUser)
	if name == x.Subject.CommonName {
		return ""
	}
	return name
}

func hasNames(x *x509.CertificateRequest) bool {
	return len(x.DNSNames)+len(x.EmailAddresses)+len(x.IPAddresses)+len(x.URIs) > 0
}

// decide approves a request if its name is new or it comes from the machine of that name. It
// leaves a request alone whose name another machine has got a moment ago.
func (a *Approver) decide(ctx context.Context, r *certificatesv1.CertificateSigningRequest, name string, all []certificatesv1.CertificateSigningRequest) error {
	if len(validation.IsDNS1123Subdomain(name)) > 0 {
		return a.answer(ctx, r, certificatesv1.CertificateDenied, "no node can have this name")
	}
	machine, n := signer(r), (&Task{Node: name}).node()
	err := a.API.Get(ctx, n)
	switch {
	case apierrors.IsNotFound(err):
		if a.assigned(r, name, machine, all) {
			return nil
		}
		if err := a.machines.assign(ctx, name, machine, a.Now()); err != nil {
			return fmt.Errorf("record the machine of node %s: %w", name, err)
		}
		return a.answer(ctx, r, certificatesv1.CertificateApproved, "there was no node "+name)
	case err != nil:
		return err
	case a.machines.owns(machine, n):
		return a.answer(ctx, r, certificatesv1.CertificateApproved, "the request comes from the machine of node "+name)
	}
	return a.answer(ctx, r, certificatesv1.CertificateDenied,
		"node "+name+" exists since "+n.CreationTimestamp.UTC().Format(time.RFC3339)+", and this request does not prove that it comes from its machine; if that is gone for good: hactl node remove "+name)
}

// assigned reports whether another machine has just got a certificate for the name, whose
// kubelet may not have registered the node yet.
func (a *Approver) assigned(r *certificatesv1.CertificateSigningRequest, name, machine string, all []certificatesv1.CertificateSigningRequest) bool {
	return slices.ContainsFunc(all, func(other certificatesv1.CertificateSigningRequest) bool {
		approved := condition(&other, certificatesv1.CertificateApproved)
		return other.Name != r.Name && approved != nil && a.Now().Sub(approved.LastUpdateTime.Time) < registers &&
			nodeOf(&other) == name && (machine == "" || signer(&other) != machine)
	})
}

// answer approves or denies a request.
func (a *Approver) answer(ctx context.Context, r *certificatesv1.CertificateSigningRequest, as certificatesv1.RequestConditionType, why string) error {
	answered := r.DeepCopy()
	answered.Status.Conditions = append(answered.Status.Conditions, certificatesv1.CertificateSigningRequestCondition{
		Type: as, Status: corev1.ConditionTrue, Reason: "NodeIdentity", Message: why, LastUpdateTime: metav1.NewTime(a.Now()),
	})
	if err := a.API.Update(ctx, answered); err != nil {
		return err
	}
	*r = *answered // the next requests for this name see it
	a.Report(workflow.Progress, fmt.Sprintf("%s: %s (%s)", r.Name, strings.ToLower(string(as)), why))
	return nil
}

// Unattended returns a finding if no approver works, so that no node can join with a token.
func Unattended(ctx context.Context, api kube.API, now time.Time) []faults.Finding {
	l := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: leaseOf}}
	err := api.Get(ctx, l)
	if err != nil && !apierrors.IsNotFound(err) || l.Spec.RenewTime != nil && now.Sub(l.Spec.RenewTime.Time) < silence {
		return nil
	}
	f := faults.Finding{Code: faults.NoApprover, What: "no control plane approves the certificates of new nodes (nodeIdentity: strict)"}
	return []faults.Finding{f.With(
		faults.EachControlPlane.Run("on each control plane", "hactl init phase node-approver"),
		faults.ChosenHost.Run("or, if it has joined", "hactl join phase node-approver --control-plane"),
		faults.Here.Run("see its log", "journalctl -u "+Unit))}
}
