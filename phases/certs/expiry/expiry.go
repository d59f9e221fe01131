// Package expiry lists when the certificates of a cluster end: those in the files
// of this node, in the form of kubeadm's certs check-expiration, and those that
// this and the other nodes serve. It changes nothing, and works without an API
// server.
package expiry

import (
	"context"
	"crypto/x509"
	"path"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/certs/nodecerts"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
)

// Task is the input of Check.
type Task struct {
	Files host.Files
	// Node is the name of this node, CertDir its certificates directory.
	Node, CertDir string
	// Leaves are the certificates that a control plane issues for itself.
	Leaves []keypair.Leaf
	// ExternalEtcd says that this node does not have those of etcd.
	ExternalEtcd bool
	// Kubeconfigs are those of the node outside the usual directory.
	Kubeconfigs []string
	// API lists the other nodes, nil to leave them out.
	API  kube.API
	Dial apiprobe.Dial
	// Within is how soon an end counts in the exit code; nil means never.
	Within *time.Duration
	Now    func() time.Time
}

// Info has the fields of kubeadm's CertificateExpirationInfo
// (output.kubeadm.k8s.io/v1alpha3), in their order, and then further ones.
type Info struct {
	Kind         string        `json:"kind"`
	APIVersion   string        `json:"apiVersion"`
	Certificates []Certificate `json:"certificates"`
	Authorities  []Certificate `json:"certificateAuthorities"`

	// Further are the other certificates in the files of this node.
	Further []Certificate `json:"furtherCertificates"`
	// Served are the certificates that servers presented.
	Served []Served `json:"served"`
	// Unlisted says why the other nodes are not known.
	Unlisted string `json:"otherNodesError,omitempty"`
	// Ending names what ends within the time that was asked for; nil without one.
	Ending []string `json:"ending,omitempty"`
	// Unchecked names the certificates that this node needs, and that are missing or cannot be
	// read; nil if no time was asked for.
	Unchecked []string         `json:"unchecked,omitempty"`
	Findings  []faults.Finding `json:"needsAttention"`

	within *time.Duration
}

// Certificate is one certificate in the form of kubeadm.
type Certificate struct {
	Name string `json:"name"`
	// Expires is null, and Residual 0, if the certificate is missing.
	Expires metav1.Time `json:"expirationDate"`
	// Residual is in seconds.
	Residual int64 `json:"residualTime"`
	// External says that the key of the CA is not on this node.
	External bool   `json:"externallyManaged"`
	CA       string `json:"caName,omitempty"`
	Missing  bool   `json:"missing"`
	Path     string `json:"path,omitempty"`
}

// Code is 1 if something ends within the time that was asked for, or could not be checked.
func (i *Info) Code() faults.Code {
	if len(i.Ending)+len(i.Unchecked) > 0 {
		return faults.CodeFailed
	}
	return 0
}

// Objects returns the object that kubeadm prints.
func (i *Info) Objects() []any { return []any{i} }

// kubeconfigs are the files whose certificates kubeadm lists (v1.37,
// phases/certs/renewal/manager.go).
var kubeconfigs = []string{"admin.conf", "controller-manager.conf", "scheduler.conf", "super-admin.conf"}

// check is one run of Check.
type check struct {
	*Task
	ctx  context.Context
	now  time.Time
	info *Info
	// files are the certificates of this node by their names.
	files map[string]*nodecerts.Certificate
}

// Check reads the certificates of this node, and asks all servers at once which
// ones they serve, for a few seconds.
func Check(ctx context.Context, t *Task) *Info {
	c := &check{Task: t, ctx: ctx, now: t.Now(), files: map[string]*nodecerts.Certificate{}, info: &Info{
		Kind: "CertificateExpirationInfo", APIVersion: "output.kubeadm.k8s.io/v1alpha3",
		Further: []Certificate{}, Findings: []faults.Finding{}, within: t.Within,
	}}
	all := nodecerts.Read(ctx, t.Files, t.CertDir, t.Kubeconfigs...)
	for i := range all {
		c.files[all[i].Name] = &all[i]
	}
	listed := c.kubeadms()
	for i := range all {
		if f := &all[i]; !listed[f.Name] {
			c.info.Further = append(c.info.Further, c.certificate(f.Name, c.issuer(f), "", client))
		}
	}
	c.served()
	if t.Within != nil {
		c.info.Unchecked = c.unchecked()
	}
	return c.info
}

var client = certs.Leaf{AnyCommonName: true, Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}

// kubeadms fills in the lists of kubeadm, sorted by name, and returns the names of
// the files in them.
func (c *check) kubeadms() map[string]bool {
	listed, cas := map[string]bool{}, map[string]bool{}
	for _, l := range c.Leaves {
		if c.ExternalEtcd && strings.HasPrefix(l.Authority, "etcd/") {
			continue
		}
		listed[l.Base], cas[l.Authority] = true, true
		c.info.Certificates = append(c.info.Certificates, c.certificate(l.Base, l.Authority, l.Authority, l.Want))
	}
	for _, name := range kubeconfigs {
		listed[name] = true
		c.info.Certificates = append(c.info.Certificates, c.certificate(name, "ca", "ca", client))
	}
	for ca := range cas {
		listed[ca] = true
		c.info.Authorities = append(c.info.Authorities, c.certificate(ca, "", ca, certs.Leaf{}))
	}
	missing := func(a Certificate) bool { return a.Missing }
	worker := c.files["ca"] != nil && !slices.ContainsFunc(c.info.Certificates, func(a Certificate) bool { return !a.Missing })
	for _, list := range []*[]Certificate{&c.info.Certificates, &c.info.Authorities} {
		slices.SortFunc(*list, func(a, b Certificate) int { return strings.Compare(a.Name, b.Name) })
		if worker { // kubeadm fails here
			*list = slices.DeleteFunc(*list, missing)
		}
	}
	return listed
}

// itemName returns kubeadm's name of a certificate: "etcd-server" for "etcd/server".
func itemName(name string) string { return strings.ReplaceAll(name, "/", "-") }

// certificate returns a certificate of this node and notes what is wrong with it. The
// CA in file issuer has signed it. External depends on the key of the CA in file
// signer.
func (c *check) certificate(name, issuer, signer string, want certs.Leaf) Certificate {
	f := c.files[name]
	if f == nil {
		return Certificate{Name: itemName(name), Missing: true}
	}
	r := Certificate{Name: itemName(name), Path: f.Path, CA: itemName(issuer)}
	if signer != "" {
		r.External = c.files[signer] != nil && !nodefiles.Any(c.ctx, c.Files, path.Join(c.CertDir, signer+".key"))
	}
	if f.Expires == nil {
		c.find(f.Path+" cannot be used: "+f.Error, f.Renewal()...)
		return r
	}
	r.Expires = metav1.Time{Time: *f.Expires}
	r.Residual = int64(f.Expires.Sub(c.now) / time.Second)
	c.ends(r.Name, *f.Expires)
	var wrong []string
	if f.Error != "" {
		wrong = append(wrong, f.Error)
	}
	if v := f.Validity(c.now); v != "" {
		wrong = append(wrong, "it "+v)
	}
	if issuer != "" {
		wrong = append(wrong, f.Issued(c.files[issuer], want)...)
	}
	if len(wrong) > 0 {
		c.find(f.Path+": "+strings.Join(wrong, "; "), f.Renewal()...)
	}
	return r
}

// issuer returns the name of the CA of this node that should have signed a further
// certificate, "" for one of another CA.
func (c *check) issuer(f *nodecerts.Certificate) string {
	if strings.HasSuffix(f.Path, ".crt") {
		return ""
	}
	return "ca"
}

func (c *check) find(what string, fix ...string) {
	c.info.Findings = append(c.info.Findings, faults.Finding{What: what, Fix: faults.Words(fix...)})
}

// ends notes a certificate that ends within the time that was asked for.
func (c *check) ends(name string, at time.Time) {
	if c.Within != nil && at.Sub(c.now) <= *c.Within {
		c.info.Ending = append(c.info.Ending, name)
	}
}
