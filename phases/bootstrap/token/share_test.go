package token

import (
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/bootstrap/sharedsecret"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/internal/workflow"
)

// A new shared secret takes the place of the earlier one; other tokens stay.
func TestShare(t *testing.T) {
	const first, second, other = config.Secret("first0.0123456789abcdef"), config.Secret("second.0123456789abcdef"), config.Secret("abcdef.0123456789abcdef")
	api := kubetest.NewMemory()
	info := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-public", Name: "cluster-info"}, Data: map[string]string{"kubeconfig": "x", "jws-kubeconfig-abcdef": "y"}}
	foreign := config.Token{Value: other}
	foreign.Default()
	if err := api.Set(info, Secret(foreign, clock)); err != nil {
		t.Fatal(err)
	}
	for i, value := range []config.Secret{first, second} {
		task := &Share{API: api, Token: Shared(value, time.Hour)}
		if err := workflow.Run(t.Context(), []workflow.Phase[Share]{SharePhase()}, task, workflow.Options{}); err == nil {
			t.Fatal("a secret without its token is shared")
		}
		if err := api.Put(t.Context(), Secret(task.Token, clock)); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if err := workflow.Run(t.Context(), []workflow.Phase[Share]{SharePhase()}, task, workflow.Options{}); err != nil {
				t.Fatal(err)
			}
		}
		tokens, _, err := listTokens(t.Context(), api)
		if err != nil || len(tokens) != 2 || !slices.ContainsFunc(tokens, func(l config.Token) bool { return l.Value == value }) {
			t.Errorf("the tokens are %v, %v", tokens, err)
		}
		if err := api.Get(t.Context(), info); err != nil {
			t.Fatal(err)
		}
		want := []string{"first0=" + clock.Add(time.Hour).UTC().Format(time.RFC3339), "second=" + clock.Add(time.Hour).UTC().Format(time.RFC3339) + ",first0"}[i]
		if got := info.Annotations[sharedsecret.Annotation]; got != want {
			t.Errorf("the annotation is %s, want %s", got, want)
		}
		if info.Data["jws-kubeconfig-"+ID(value)] == "" || len(info.Data) != 3 {
			t.Errorf("cluster-info is signed wrongly: %v", info.Data)
		}
	}
}

func TestSharedText(t *testing.T) {
	for name, c := range map[string]struct {
		r    SharedResult
		want string
	}{
		"New":     {SharedResult{Secret: "geheim", Expires: &clock}, "geheim\n"},
		"Endless": {SharedResult{}, "Nodes can join with the shared secret without end.\n"},
	} {
		var b strings.Builder
		if err := c.r.Text(&b); err != nil || b.String() != c.want {
			t.Errorf("%s: %q, %v", name, b.String(), err)
		}
	}
}
