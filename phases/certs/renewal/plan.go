package renewal

import (
	"context"
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/faults"
)

// given is the part of its validity after which a kubelet has renewed its
// certificate: it does so between 70 and 90 % (client-go v0.37,
// util/certificate).
const given = 0.9

// backdate is by how much certificates are valid before they are made (package
// certs and kubeadm v1.37).
const backdate = 5 * time.Minute

// plan is what a run does with an item.
type plan struct {
	Item
	skip string // why the item is not renewed, "" if it is
	old  credential
	ca   certs.Pair
	// external says that an external CA signs the item: its key is not on this node.
	external bool
	// ownCA says that ca was made for this item alone.
	ownCA bool
	// key is the item's new private key, nil until makeKeys has made it. encodedKey is the same in PEM.
	key        crypto.Signer
	encodedKey []byte
}

// find returns the plan of an item, which is not selected if there is none.
func (t *Task) find(name string) *plan {
	for _, p := range t.plans {
		if p.Name == name {
			return p
		}
	}
	return &plan{skip: "not selected"}
}

// check reads and judges everything before anything is changed.
func check(ctx context.Context, t *Task) error {
	if err := t.resume(ctx); err != nil {
		return err
	}
	if err := t.compareClocks(ctx); err != nil {
		return err
	}
	t.served = t.Running.Serves != nil && t.Running.Serves(ctx)
	t.plans = nil
	missing := 0
	for _, it := range t.Items {
		if !t.selected(it.Name) {
			continue
		}
		p := &plan{Item: it, skip: t.External[it.Name]}
		t.plans = append(t.plans, p)
		if p.skip != "" {
			continue
		}
		found, err := t.examine(ctx, p)
		if err != nil {
			return err
		}
		if !found {
			p.skip = p.File + " does not exist"
			missing++
		}
	}
	if missing == len(t.plans) {
		return faults.CodeFailed.Fault("nothing to renew on this node: "+t.plans[0].skip, nil,
			"run this on a control-plane node", "or name the directory of the certificates: --cert-dir")
	}
	return t.separate()
}

// compareClocks refuses to sign while this node's clock is ahead of another control plane's.
// The certificates would not be valid there, nor here once the clock is right.
func (t *Task) compareClocks(ctx context.Context) error {
	if t.Running.Ahead == nil || t.From != "" || t.Restore != "" || t.Requests != "" {
		return nil
	}
	by, server := t.Running.Ahead(ctx)
	t.confirmed = server != "" && by.Abs() <= backdate
	if by <= backdate {
		return nil
	}
	return faults.CodeUnsafe.Fault("the clock of this node is "+duration.HumanDuration(by)+" ahead of that of the control plane at "+server, nil,
		"set the clock: timedatectl set-ntp true, or chronyc makestep", "if the other clock is wrong, set that one", "then run the same command again")
}

// separate leaves out what an external CA signs, as long as this node can renew anything else.
// Requests for that CA are made only for these items.
func (t *Task) separate() error {
	var external, own []*plan
	for _, p := range t.plans {
		switch {
		case p.skip != "":
		case p.external:
			external = append(external, p)
		default:
			own = append(own, p)
		}
	}
	switch {
	case len(external) == 0 || t.Restore != "":
	case t.Requests != "" || t.From != "":
		for _, p := range own {
			p.skip = "this node signs it: hactl certs renew all"
		}
	case len(own) == 0:
		return t.withoutKey(external)
	default:
		for _, p := range external {
			p.skip = "an external CA signs it: " + p.CA.Key + " is not on this node"
			t.outcome.External = append(t.outcome.External, p.Name)
		}
	}
	return nil
}

// withoutKey returns the fault of items that only external CAs can sign.
func (t *Task) withoutKey(external []*plan) error {
	var names, keys []string
	for _, p := range external {
		names = append(names, p.Name)
		if !slices.Contains(keys, p.CA.Key) {
			keys = append(keys, p.CA.Key)
		}
	}
	return faults.CodeFailed.Fault(fmt.Sprintf("an external CA signs %s: this node does not have %s", strings.Join(names, ", "), strings.Join(keys, ", ")),
		certs.ErrExternalCA, ExternalFixes(t.argument())...)
}

// ExternalFixes returns how to renew certificates that an external CA signs. Item is an
// argument of hactl certs renew.
func ExternalFixes(item string) []string {
	return []string{
		"make keys and signing requests: hactl certs renew " + item + " --csr-dir DIR",
		"sign each DIR/NAME.csr with the external CA, save the certificate as DIR/NAME.crt, and install them: hactl certs renew " + item + " --from DIR",
	}
}

// examine completes the plan of an item. It returns false if the node does not have
// the item.
func (t *Task) examine(ctx context.Context, p *plan) (found bool, err error) {
	now, err := t.load(ctx, p.Item, "")
	if err != nil || !now.exists {
		return false, err
	}
	p.old = now
	if t.resumed {
		if before, err := t.load(ctx, p.Item, t.backup); err == nil && before.pair.Cert != nil {
			p.old = before
		}
	}
	if p.old.pair.Cert == nil && !p.Itself {
		p.skip = p.File + " has no client certificate"
		return true, nil
	}
	if p.Itself && len(t.Only) == 0 && t.missing(ctx, p.CA.Cert) {
		p.skip = p.CA.Cert + " does not exist: this host belongs to no cluster of Kubernetes"
		return true, nil
	}
	if p.Itself && t.missing(ctx, p.CA.Key) { // a worker
		if p.skip = t.early(p); p.skip != "" {
			return true, nil
		}
		if p.selfSigned() && !t.brought() && t.Requests == "" {
			return true, t.useOwnCA(p)
		}
	}
	if err := t.examineCA(ctx, p); err != nil {
		return true, err
	}
	if err := t.examineOld(p); err != nil {
		return true, err
	}
	if t.Restore != "" && t.missing(ctx, path.Join(t.Restore, p.File)) {
		p.skip = "it is not in the backup"
		return true, nil
	}
	done, err := t.renewed(ctx, p)
	if err == nil && !(done && t.resumed) {
		p.skip = t.early(p)
	}
	return true, err
}

// cas returns the certificates in the CA's file: two during a rotation.
func (p *plan) cas() []*x509.Certificate {
	return append([]*x509.Certificate{p.ca.Cert}, p.ca.Chain...)
}

func (t *Task) examineCA(ctx context.Context, p *plan) error {
	var problems keypair.Problems
	if p.ca, problems = keypair.Load(keypair.From(ctx, t.Host), p.CA); len(problems) > 0 {
		return faults.CodeFailed.Fault(problems[0].File+" cannot be read", problems[0].Err, "put the right file there, for instance from a backup")
	}
	if p.ca.Cert == nil {
		return faults.CodeFailed.Fault(fmt.Sprintf("%s is missing, which signs %s", p.CA.Cert, p.Name), nil, "put it back, for instance from a backup")
	}
	problems = keypair.Authority(p.ca, p.CA, nil, t.now(), t.leaf(p))
	var expired *certs.ExpiredError
	var early *certs.NotYetValidError
	clock := "check the clock of this node: date -u"
	switch {
	case errors.As(problems, &expired):
		return faults.CodeUnsafe.Fault("the CA in "+p.CA.Cert+" has expired: what it signs now would not be valid", problems).With(
			faults.Say(clock),
			faults.Here.Run("if the clock is right, renew the CA first", "hactl certs renew "+p.authority()))
	case errors.As(problems, &early):
		return faults.CodeUnsafe.Fault("the CA in "+p.CA.Cert+" is not valid yet", problems, clock)
	case len(problems) > 0:
		return faults.CodeFailed.Fault(p.CA.Cert+" cannot sign "+p.Name, problems, problems.Fixes("put the cluster's CA there")...)
	}
	p.external = p.ca.Key == nil
	return nil
}

// argument is the item on the command line.
func (t *Task) argument() string {
	if len(t.Only) == 1 {
		return t.Only[0]
	}
	return "all"
}

// authority is the item of the CA on the command line.
func (p *plan) authority() string {
	if p.CA.CN == "kubernetes" {
		return "ca"
	}
	return p.CA.CN
}

// examineOld refuses a certificate of another cluster and a clock that is behind.
func (t *Task) examineOld(p *plan) error {
	old := p.old.pair.Cert
	if old == nil || p.Name == KubeletServing { // which the kubelet may have signed itself
		return nil
	}
	if t.stranger(p, p.old) {
		return faults.CodeUnsafe.Fault(fmt.Sprintf("%s belongs to another cluster: the CA in %s did not sign it", p.File, p.CA.Cert), nil,
			"if the CA was replaced, move the file away and make a new one: hactl init phase certs or hactl init phase kubeconfig",
			"if not, put the cluster's CA back: "+p.CA.Cert)
	}
	if t.now().Before(old.NotBefore) && !t.confirmed {
		return faults.CodeUnsafe.Fault("the clock of this node is behind, or "+p.File+" was made with a clock that was ahead",
			&certs.NotYetValidError{NotBefore: old.NotBefore, Now: t.now()}).With(
			faults.Say("compare the clock with that of another machine, and set it: date -u"),
			faults.Here.Run("if the clock is right, put the earlier certificates back, and renew them", "hactl certs restore"))
	}
	return nil
}

// stranger reports whether another CA than that of the plan signed a certificate.
func (t *Task) stranger(p *plan, c credential) bool {
	pair := certs.Pair{Cert: c.pair.Cert, Chain: c.pair.Chain}
	return keypair.Issued(pair, keypair.Files{Cert: p.File}, p.cas(), certs.Leaf{AnyCommonName: true}, t.now()).Stranger()
}

// early returns why it is too early to renew the item, "" if it is not.
func (t *Task) early(p *plan) string {
	old, past := p.old.pair.Cert, t.Past
	unrotated := p.Name == KubeletServing && p.File != p.Key // a rotated one shares a file with its key
	if p.Itself && len(t.Only) == 0 && (!unrotated || past == 0) {
		past = given
	}
	if old == nil || past == 0 || p.old.broken() || t.now().Before(old.NotBefore) {
		return ""
	}
	whole, age := old.NotAfter.Sub(old.NotBefore), t.now().Sub(old.NotBefore)
	if part := float64(age) / float64(whole); part < past {
		text := fmt.Sprintf("valid until %s, %d %% of its life has passed", old.NotAfter.UTC().Format(time.DateTime), int(part*100))
		switch {
		case unrotated:
			text += "; the kubelet does not renew it: hactl certs renew " + KubeletServing
		case p.Itself:
			text += "; the kubelet renews it"
		}
		return text
	}
	return ""
}

// leaf returns the properties of the new certificate: subject, names and validity of
// the old one, and the names of the configuration.
func (t *Task) leaf(p *plan) certs.Leaf {
	l, old := p.Want, p.old.pair.Cert
	l.Validity = t.Validity
	if old == nil {
		return l
	}
	if p.Name != KubeletServing {
		l.CommonName, l.Organizations = old.Subject.CommonName, old.Subject.Organization
		if l.CommonName == "" {
			l.CommonName = p.Want.CommonName
		}
	}
	if l.Validity == 0 {
		l.Validity = (old.NotAfter.Sub(old.NotBefore) - backdate).Round(time.Minute)
	}
	if t.Exact && !p.Itself && !p.KeepsNames {
		return l
	}
	l.DNSNames, l.IPs = slices.Concat(l.DNSNames, old.DNSNames), slices.Clone(l.IPs)
	for _, ip := range old.IPAddresses {
		if a, ok := netip.AddrFromSlice(ip); ok {
			l.IPs = append(l.IPs, a.Unmap())
		}
	}
	return l
}

// Misnamed returns the items whose certificates have other names than the configuration
// gives them, and than the certificates in adopted, by file.
func (t *Task) Misnamed(ctx context.Context, adopted map[string]string) []string {
	var list []string
	for _, it := range t.Items {
		c, err := t.load(ctx, it, "")
		if err != nil || c.pair.Cert == nil || it.Itself || it.KeepsNames || t.External[it.Name] != "" {
			continue
		}
		names, want := namesOf(c.pair.Cert), slices.Clone(it.Want.DNSNames)
		for _, ip := range it.Want.IPs {
			want = append(want, ip.String())
		}
		slices.Sort(want)
		kept, _ := certs.ParseCerts([]byte(adopted[it.File]))
		if !slices.Equal(names, slices.Compact(want)) && (len(kept) == 0 || !slices.Equal(names, namesOf(kept[0]))) {
			list = append(list, it.Name)
		}
	}
	return list
}

// namesOf returns the sorted names and addresses of a certificate.
func namesOf(c *x509.Certificate) []string {
	names := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	slices.Sort(names)
	return slices.Compact(names)
}
