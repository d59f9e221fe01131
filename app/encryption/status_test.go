package encryption

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/phases/controlplane/encryption"
)

func TestStatusJudgesKeys(t *testing.T) {
	ring := atrest.NewKeyring(atrest.Key{1})
	census := encryption.Census{ring.Write: {"a/a", "a/b"}, "kms:vault": {"a/c"}, atrest.Plain: {"a/d"}}
	own, custom := &StatusResult{Mode: atrest.Enabled}, &StatusResult{Mode: atrest.Custom}
	own.judge(ring, census)
	custom.judge(atrest.NewKeyring(), census)
	if diff := cmp.Diff([]KeyUse{{ring.Write, "write", 2}, {"kms:vault", "missing", 1}, {atrest.Plain, "read", 1}}, own.Keys); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
	if len(own.Findings) != 2 || custom.Code() != 0 {
		t.Errorf("findings with hactl's keys: %v; with the user's: %v", own.Findings, custom.Findings)
	}
}

func TestLocateSecrets(t *testing.T) {
	for flag, want := range map[string]string{
		"--v=2":              "a b /registry/secrets/",
		"--etcd-prefix=one/": "a b /one/secrets/",
		"--etcd-servers-overrides=/events#e,/secrets#s;t": "s t /registry/secrets/",
	} {
		pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Command: []string{"--etcd-servers=a,b", flag}}}}}
		endpoints, key := datastore{pod: pod}.locate(encryption.Secrets)
		if got := strings.Join(append(endpoints, key), " "); got != want {
			t.Errorf("%s: got %q, want %q", flag, got, want)
		}
	}
}
