// Package usercopy finds the copies of admin.conf in ~/.kube/config that have become stale. The files
// are their users', so it only gives advice, and opens nothing that they name.
package usercopy

import (
	"bytes"
	"context"
	"crypto/x509"
	"maps"
	"slices"
	"time"

	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// Stale returns advice for each stale kubeconfig of root and of the user who has run sudo. It returns
// none on a machine without a valid admin.conf, which would be no better.
func Stale(ctx context.Context, on host.Host, now time.Time) (advice []faults.Action) {
	admin, found := readOriginal(ctx, on, "admin.conf")
	if !found || now.After(admin.client.NotAfter) {
		return nil
	}
	n := node{admin: admin, now: now, servers: []string{admin.server}}
	if own := staticpods.ServerURL(ctx, on); own != "" {
		n.servers = append(n.servers, own)
	}
	n.superAdmin, _ = readOriginal(ctx, on, "super-admin.conf") // only the first control plane has one
	for _, u := range users(ctx, on) {
		if c, readable := u.read(ctx, on); readable {
			advice = append(advice, n.judge(c)...)
		}
	}
	return advice
}

// Warn reports what Stale returns as warnings.
func Warn(ctx context.Context, on host.Host, now time.Time, notify func(workflow.Event)) {
	for _, a := range Stale(ctx, on, now) {
		notify(workflow.Event{Phase: "kubeconfig", Kind: workflow.Warning, At: now, Reason: a.String()})
	}
}

// login is one context of a kubeconfig. It has only the certificates that are embedded in the file.
type login struct {
	file, server string
	cas          []*x509.Certificate
	client       *x509.Certificate
}

func loginOf(c *api.Config, context string) (l login) {
	chosen := c.Contexts[context]
	if chosen == nil {
		return l
	}
	if cluster := c.Clusters[chosen.Cluster]; cluster != nil {
		l.server = cluster.Server
		l.cas, _ = certs.ParseCerts(cluster.CertificateAuthorityData) // what cannot be read is not judged
	}
	if user := c.AuthInfos[chosen.AuthInfo]; user != nil {
		if chain, _ := certs.ParseCerts(user.ClientCertificateData); len(chain) > 0 {
			l.client = chain[0]
		}
	}
	return l
}

func readOriginal(ctx context.Context, files host.Files, name string) (_ login, found bool) {
	k, err := nodefiles.TrustedKubeconfig(ctx, files, name)
	if err != nil || k == nil {
		return login{}, false
	}
	l := loginOf(k.Config, k.CurrentContext)
	l.file = nodefiles.Conf(name)
	return l, l.client != nil && len(l.cas) > 0
}

// node is what a copy is compared with.
type node struct {
	admin, superAdmin login
	// servers are the URLs that lead to this cluster.
	servers []string
	now     time.Time
}

// judge returns advice for each stale context of a user's file.
func (n node) judge(c userFile) (advice []faults.Action) {
	for _, name := range slices.Sorted(maps.Keys(c.Contexts)) {
		why, original := n.flaw(loginOf(c.Config, name))
		if why != "" {
			advice = append(advice, c.advise(name, why, original))
		}
	}
	return advice
}

// flaw says why a login is stale, "" if it is not or belongs to another cluster. Original is the file
// that replaces it, "" for a user whom hactl must not make an administrator.
func (n node) flaw(l login) (why, original string) {
	source := n.admin
	if isSameUser(l, n.superAdmin) && n.now.Before(n.superAdmin.client.NotAfter) {
		source = n.superAdmin
	}
	if isSameUser(l, source) {
		original = source.file
	}
	trusted := slices.DeleteFunc(slices.Clone(l.cas), func(ca *x509.Certificate) bool { return !n.isOwnCA(ca) })
	isValid := func(c *x509.Certificate) bool { return n.now.Before(c.NotAfter) }
	isForHere := len(l.cas) > 0 && slices.Contains(n.servers, l.server)
	switch {
	case len(trusted) == 0 && isForHere:
		return "it has this cluster's address, but another CA", original
	case len(trusted) == 0:
		return "", ""
	case l.client != nil && !isValid(l.client):
		return "its certificate expired on " + day(l.client), original
	case !slices.ContainsFunc(trusted, isValid):
		return "its copy of the CA expired on " + day(trusted[0]), original
	case original != "" && l.client.NotAfter.Before(source.client.NotAfter):
		return "it has an earlier certificate, which expires on " + day(l.client), original
	}
	return "", ""
}

// isOwnCA goes by the key, which a renewed CA keeps.
func (n node) isOwnCA(ca *x509.Certificate) bool {
	return slices.ContainsFunc(n.admin.cas, func(own *x509.Certificate) bool {
		return bytes.Equal(own.RawSubjectPublicKeyInfo, ca.RawSubjectPublicKeyInfo)
	})
}

// isSameUser reports whether the original has the name of a copy, and gives it no rights that it lacks. Before
// v1.29, admin.conf was in the group that may do everything.
func isSameUser(copied, original login) bool {
	if copied.client == nil || original.client == nil {
		return false
	}
	have, would := copied.client.Subject, original.client.Subject
	hasRights := slices.Equal(have.Organization, would.Organization) || slices.Contains(have.Organization, "system:masters")
	return have.CommonName == would.CommonName && hasRights
}

func day(c *x509.Certificate) string { return c.NotAfter.UTC().Format(time.DateOnly) }
