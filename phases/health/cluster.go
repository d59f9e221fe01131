package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	bootstrap "k8s.io/cluster-bootstrap/token/api"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/node/drain"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/templates"
)

// chooseAPI returns the first API that reports ready, or else one that answers.
// Otherwise it returns the error of the first API.
func (t *Task) chooseAPI(ctx context.Context) (kube.API, error) {
	ctx, cancel := context.WithTimeout(ctx, t.timeouts().Source)
	defer cancel()
	answers := make([]*future[bool], len(t.APIs))
	for i, a := range t.APIs {
		answers[i] = start(func() (ready bool, err error) {
			r := kube.Probe(ctx, a, t.timeouts().Source)
			if r.Answered {
				return r.State == kube.Ready, nil
			}
			return false, r.Err
		})
	}
	return best(ctx, t.APIs, answers)
}

// best handles the answers in the order in which they arrive, so that one that
// never arrives does not delay the others.
func best(ctx context.Context, apis []kube.API, answers []*future[bool]) (kube.API, error) {
	come := make(chan int, len(answers))
	for i, a := range answers {
		go func() {
			_, _ = a.wait(ctx)
			come <- i
		}()
	}
	var second kube.API
	errs := make([]error, len(apis))
	for range answers {
		i := <-come
		ready, err := answers[i].wait(ctx)
		switch {
		case ready:
			return apis[i], nil
		case err == nil:
			second = apis[i]
		default:
			errs[i] = err
		}
	}
	if second != nil {
		return second, nil
	}
	return nil, cmp.Or(append(errs, errors.New("a usable kubeconfig was not found"))...)
}

// ask makes one call to the chosen API within the limit.
func (t *Task) ask(ctx context.Context, api *future[kube.API], call func(context.Context, kube.API) error) error {
	chosen, err := api.wait(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, t.timeouts().Source)
	defer cancel()
	return call(ctx, chosen)
}

// pods lists the static pods of control-plane nodes, whose annotations have the
// addresses of API servers and members. The pods of a deleted node remain for a
// minute and are left out.
func (t *Task) pods(ctx context.Context, api *future[kube.API]) (list []corev1.Pod, err error) {
	err = t.ask(ctx, api, func(ctx context.Context, a kube.API) (err error) {
		list, err = roster.Pods(ctx, a, "")
		return err
	})
	return list, err
}

func (t *Task) nodes(ctx context.Context, api *future[kube.API]) Nodes {
	list := &corev1.NodeList{}
	err := t.ask(ctx, api, func(ctx context.Context, a kube.API) error { return a.List(ctx, list, "", "") })
	n := Nodes{Error: t.describe(err), Forbidden: apierrors.IsForbidden(err), Items: []Node{}}
	for i := range list.Items {
		n.Items = append(n.Items, shown(&list.Items[i]))
	}
	slices.SortFunc(n.Items, func(a, b Node) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Name, b.Name))
	})
	return n
}

func rank(n Node) int {
	if n.ControlPlane() {
		return 0
	}
	return 1
}

const roleLabel = "node-role.kubernetes.io/"

func shown(n *corev1.Node) Node {
	s := Node{Name: n.Name, Roles: []string{}, Version: n.Status.NodeInfo.KubeletVersion, Reason: "its kubelet has not reported yet"}
	s.Cordoned, s.Volumes = n.Spec.Unschedulable, len(n.Status.VolumesAttached)
	s.Drained, s.Suspect, s.Zone = drain.Pending(n), n.Annotations[state.SuspectAnnotation] != "", n.Labels[corev1.LabelTopologyZone]
	for label := range n.Labels {
		if role, ok := strings.CutPrefix(label, roleLabel); ok && role != "" {
			s.Roles = append(s.Roles, role)
		}
	}
	slices.Sort(s.Roles)
	if list := roster.Addresses(n); len(list) > 0 {
		s.Address = list[0]
	}
	for _, c := range n.Status.Conditions {
		if c.Type == corev1.NodeNetworkUnavailable && c.Status == corev1.ConditionTrue {
			s.NoNetwork = textfile.Foreign(cmp.Or(c.Message, c.Reason, string(c.Type)))
		}
		if c.Type != corev1.NodeReady {
			continue
		}
		s.Ready = c.Status == corev1.ConditionTrue
		s.Reason = cmp.Or(c.Message, c.Reason)
		if s.Ready {
			s.Reason = ""
		}
	}
	return s
}

// secrets lists the tokens and looks for the uploaded certificates.
func (t *Task) secrets(ctx context.Context, api *future[kube.API]) (Tokens, Uploaded) {
	list := &corev1.SecretList{}
	err := t.ask(ctx, api, func(ctx context.Context, a kube.API) error {
		return a.List(ctx, list, metav1.NamespaceSystem, "")
	})
	tokens, uploaded := Tokens{Error: t.describe(err), Items: []Token{}}, Uploaded{Error: t.describe(err)}
	for i := range list.Items {
		s := &list.Items[i]
		if s.Name == templates.CertsSecret {
			uploaded.There = true
			uploaded.Expires = uploadEnds(s, list.Items)
		}
		if s.Type != bootstrap.SecretTypeBootstrapToken {
			continue
		}
		// A token without usages only limits the lifetime of the uploaded
		// certificates. The API server ignores a token that cannot be parsed.
		if token, err := t.ParseToken(s); err == nil && len(token.Usages) > 0 {
			id, _, _ := strings.Cut(token.Value.Reveal(), ".")
			shown := Token{ID: id, Description: token.Description, Usages: token.Usages}
			if !token.Expires.IsZero() {
				shown.Expires = &token.Expires
			}
			tokens.Items = append(tokens.Items, shown)
		}
	}
	slices.SortFunc(tokens.Items, func(a, b Token) int { return cmp.Compare(a.ID, b.ID) })
	return tokens, uploaded
}

// uploadEnds returns when the token that owns the Secret expires. The Secret is
// deleted with it.
func uploadEnds(s *corev1.Secret, all []corev1.Secret) *time.Time {
	text := s.Annotations[templates.ExpiresAnnotation]
	if owner := metav1.GetControllerOf(s); owner != nil {
		for i := range all {
			if all[i].Name == owner.Name {
				text = string(all[i].Data[bootstrap.BootstrapTokenExpirationKey])
			}
		}
	}
	ends, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return nil
	}
	ends = ends.UTC()
	return &ends
}

// noPods says why the list of API servers is incomplete.
func (t *Task) noPods(err error) string {
	if err == nil {
		return ""
	}
	return fmt.Sprintf("the API servers could not be listed: %s", t.describe(err))
}
