package discovery

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/bootstrap/sharedsecret"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

// shared changes a task so that its token comes from a shared secret.
func (c *cluster) shared(digest string) *Task {
	t := c.byToken()
	d := t.Discovery.Token
	d.CACertHashes, d.Shared, d.CADigest = nil, true, digest
	return t
}

func TestFindByShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.note = "abcdef"
		for _, digest := range []string{"", sharedsecret.Digest(c.ca.Cert)} {
			found, events, err := find(t, c.shared(digest))
			if err != nil || found.Token != goodToken || len(texts(events, workflow.Warning)) > 0 {
				t.Errorf("with the digest %q: %v, %+v", digest, err, events)
			}
		}
	})
}

func TestSharedRefused(t *testing.T) {
	cases := map[string]struct {
		reason, note string
		unsigned     bool
		digest       string
		code         faults.Code
		what         string
		within       time.Duration
	}{
		"Wrong":    {"the cluster has another one", "fedcba", true, "", faults.CodeFailed, "is wrong", 0},
		"Replaced": {"the cluster had it", "fedcba,ghijkl,abcdef", true, "", faults.CodeFailed, "was replaced", 0},
		"Expired":  {"the token was deleted", "abcdef=1999-12-31T23:00:00Z", true, "", faults.CodeFailed, "expired at 1999-12-31T23:00:00Z", 0},
		"Expiring": {"the token is about to be deleted", "abcdef=1999-12-31T23:00:00Z", false, "", faults.CodeFailed, "expired", 0},
		"None":     {"the cluster has none", "", true, "", faults.CodeFailed, "accepts no shared secret", time.Minute},
		"Deleted":  {"the token was deleted by hand", "abcdef", true, "", faults.CodeFailed, "accepts no shared secret", time.Minute},
		"OtherCA":  {"the hash is another", "abcdef", false, strings.Repeat("0", 64), faults.CodeUnsafe, "is not the one of the shared secret", 0},
	}
	for name, test := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t)
				c.note = test.note
				if test.unsigned {
					delete(c.data, "jws-kubeconfig-abcdef")
				}
				began := time.Now()
				_, _, err := find(t, c.shared(test.digest))
				var fault *faults.Fault
				if !errors.As(err, &fault) || fault.Code() != test.code || !strings.Contains(fault.What, test.what) || len(fault.Fixes) == 0 {
					t.Errorf("%s: %v", test.reason, err)
				}
				if took := time.Since(began); took > test.within+time.Second {
					t.Errorf("%s: refused after %s", test.reason, took)
				}
			})
		})
	}
}
