package etcd

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// deniedError is the answer of an etcd with authentication enabled.
type deniedError struct{ url, user, answer string }

func (e *deniedError) Error() string {
	return fmt.Sprintf("etcd at %s has authentication enabled, and refuses the user %q (%s)", e.url, e.user, e.answer)
}

// Fix says how the user gets the role that snapshots, upkeep and changes of members need.
func (e *deniedError) Fix() []string {
	return []string{
		"as etcd's root user, add the user of this client certificate: etcdctl user add --no-password USER",
		"give it the role root: etcdctl user grant-role USER root",
	}
}

// isDenied compares the text, whose prefix depends on the call and the version.
func isDenied(err error) bool {
	from, what, _ := strings.Cut(rpctypes.ErrorDesc(err), ": ")
	return (from == "auth" || from == "etcdserver") &&
		slices.Contains([]string{"permission denied", "user name is empty", "user name not found", "user not found"}, what)
}

// userOf returns the user that etcd takes a client for.
func userOf(settings *tls.Config) string {
	if settings == nil || len(settings.Certificates) == 0 || settings.Certificates[0].Leaf == nil {
		return ""
	}
	return settings.Certificates[0].Leaf.Subject.CommonName
}
