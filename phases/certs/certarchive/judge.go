package certarchive

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/shell"
)

// soon is how long before its expiry a certificate "ends soon".
const soon = 30 * 24 * time.Hour

// Judge judges a set of files.
type Judge struct {
	Layout Layout
	// Dir is the directory of the files, for messages; "" for an archive.
	Dir string
	// Leaves are the certificates that the node makes for itself.
	Leaves []keypair.Leaf
	// Travel says that the files are carried between nodes. A node's own
	// certificates and unknown files are problems then.
	Travel bool
	// ExternalCA accepts CAs without their keys.
	ExternalCA bool
	// Pins are the accepted hashes of the cluster's CA, as certs.Pin returns
	// them; empty means any.
	Pins []string
	Now  time.Time
}

// review is the judgement of one set of files.
type review struct {
	*Judge
	files    Files
	moved    map[string]string              // misplaced files: expected name to actual name
	cas      map[string][]*x509.Certificate // by their files
	findings Findings
}

// Files judges a set of files. Permissions are judged only if the files have
// any.
func (j *Judge) Files(files Files) Findings {
	q := &review{Judge: j, cas: map[string][]*x509.Certificate{}}
	q.files, q.moved = j.Layout.unfold(files)
	if j.Layout.purpose != "" {
		q.etcd()
	} else {
		q.shared()
	}
	q.exposed()
	for _, name := range q.files.names() {
		from, moved := q.moved[name]
		switch {
		case moved && !j.Travel: // an import moves it
			q.add(name, Misplaced, "it belongs at "+name, q.commandf("mkdir -p %s && mv %s %s", q.word(path.Dir(name)), q.word(from), q.word(name)))
		case !slices.ContainsFunc(q.findings, func(f Finding) bool { return f.File == cmp.Or(from, name) }):
			q.add(name, Good, "", "")
		}
	}
	q.sort()
	return q.findings
}

// shared judges the files that the control-plane nodes of a cluster share.
func (q *review) shared() {
	for _, a := range q.Layout.authorities() {
		q.authority(a)
	}
	key, public := q.Layout.at("sa.key"), q.Layout.at("sa.pub")
	_, problems := keypair.LoadAccount(q.read, key, public)
	q.report(problems, nil)
	q.missing(key, public)
	// The certificate that kube-apiserver shows to an external etcd.
	client := keypair.Files{Cert: q.Layout.at("external-etcd.crt"), Key: q.Layout.at("external-etcd.key")}
	if client.Cert != "" && client.Key != "" {
		q.issued(client, q.Layout.at("external-etcd-ca.crt"), []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth})
	}
	for _, l := range q.ordered() {
		q.leaf(l)
	}
	q.others()
}

// sort orders the layout's files as the layout does, then the others by name.
func (q *review) sort() {
	order := q.Layout.Names()
	rank := func(f Finding) int {
		name := f.File
		for to, from := range q.moved {
			if from == name {
				name = to
			}
		}
		if i := slices.Index(order, name); i >= 0 {
			return i
		}
		return len(order)
	}
	slices.SortStableFunc(q.findings, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.File, b.File))
	})
}

// add adds a finding.
func (q *review) add(name string, s State, why, fix string) {
	f := Finding{File: name, State: s, Why: why, Fix: fix}
	switch s {
	case Good, Soon, Doubtful, Elsewhere:
	case Unknown:
		f.Problem = q.Travel
	default:
		f.Problem = true
	}
	if from, ok := q.moved[name]; ok {
		f.File = from
	}
	if strings.HasSuffix(name, ".crt") {
		if list, err := certs.ParseCerts(q.files[name].Data); err == nil {
			end := list[0].NotAfter.UTC()
			f.Expires = &end
		}
	}
	q.findings = append(q.findings, f)
}

// addRemoval adds a finding whose fix removes files. Those of an archive cannot be removed.
func (q *review) addRemoval(name string, s State, why string, r *removal) {
	if q.Dir == "" {
		q.add(name, s, why, "")
		return
	}
	q.add(name, s, why, r.action().String())
	q.findings[len(q.findings)-1].removal = r
}

// remove returns the removal of those of the files that exist.
func (q *review) remove(condition string, names ...string) *removal {
	r := &removal{condition: condition}
	for _, name := range names {
		if q.files.has(name) {
			r.paths = append(r.paths, q.path(name))
		}
	}
	return r
}

// path returns the path of a file of the set.
func (q *review) path(name string) string { return path.Join(q.Dir, name) }

// word returns that path as one word for a shell.
func (q *review) word(name string) string { return shell.Quote(q.path(name)) }

// commandf formats a command on such words. It returns "" for an archive, whose
// files cannot be changed one by one.
func (q *review) commandf(format string, a ...any) string {
	if q.Dir == "" {
		return ""
	}
	return fmt.Sprintf(format, a...)
}

// read is a keypair.Read over the set. The error says why a file has no content.
func (q *review) read(name string) ([]byte, error) {
	c, ok := q.files[name]
	switch {
	case !ok:
		return nil, nil
	case c.Unread != "":
		return nil, errors.New(c.Unread)
	case c.Data == nil:
		return []byte{}, nil
	}
	return c.Data, nil
}

// copyAgain returns the fix for a file that is missing or damaged.
func (q *review) copyAgain() string {
	if q.Layout.purpose != "" {
		return "copy the files again from the first etcd host: " + q.Layout.export()
	}
	return "copy the files again from a working control-plane node: " + q.Layout.export()
}

// missing reports those of the files that do not exist.
func (q *review) missing(names ...string) {
	for _, name := range names {
		if name != "" && !q.files.has(name) {
			q.add(name, Missing, "", q.copyAgain())
		}
	}
}

// load reads a pair. It reports files that cannot be read, and a missing
// certificate, which is nil in the pair.
func (q *review) load(f keypair.Files) certs.Pair {
	pair, problems := keypair.Load(q.read, f)
	q.report(problems, nil)
	q.missing(f.Cert)
	return pair
}

func (q *review) authority(f keypair.Files) {
	pair := q.load(f)
	if f.Key != "" && !q.files.has(f.Key) {
		if q.ExternalCA {
			q.add(f.Key, Elsewhere, "this CA is external: copy the node's own certificates from there", "")
		} else {
			q.add(f.Key, Missing, "without it this node cannot make its own certificates; if the CA is external: --external-ca", q.copyAgain())
		}
	}
	if pair.Cert == nil {
		return
	}
	q.cas[f.Cert] = append([]*x509.Certificate{pair.Cert}, pair.Chain...)
	leaves := q.issuedBy(f)
	problems := keypair.Authority(pair, f, q.Layout.authorities(), q.Now, leaves...)
	q.report(problems, nil)
	q.pinned(f.Cert, pair.Cert)
	if len(problems) > 0 {
		return
	}
	for _, warning := range keypair.Warnings(pair, f, q.Now, leaves...) {
		var ends *certs.EndsError
		state := Doubtful
		if errors.As(warning, &ends) {
			state = Soon
		}
		q.add(f.Cert, state, warning.Err.Error(), "")
	}
}

// issuedBy returns the certificates that a CA issues for this node. Those of other
// nodes are not known.
func (q *review) issuedBy(f keypair.Files) (leaves []certs.Leaf) {
	for _, l := range q.Leaves {
		if !q.Travel && keypair.Pair(l.Authority).Cert == f.Cert {
			leaves = append(leaves, l.Want)
		}
	}
	return leaves
}

// pinned compares the cluster's CA with the pins.
func (q *review) pinned(name string, ca *x509.Certificate) {
	root, fix := "ca.crt", "copy the files from a control-plane node of the cluster that the join command is for"
	if q.Layout.purpose != "" {
		root, fix = etcdCA, q.copyAgain()
	}
	if name == root && len(q.Pins) > 0 && !slices.Contains(q.Pins, certs.Pin(ca)) {
		q.add(name, Wrong, fmt.Sprintf("this is the CA of another cluster: its hash is %s, not %s", certs.Pin(ca), strings.Join(q.Pins, " or ")), fix)
	}
}

// report adds a finding for each problem. Own removes the files if the node makes them again, and is
// nil for those that are copied.
func (q *review) report(problems keypair.Problems, own *removal) {
	for _, p := range problems {
		var expired *certs.ExpiredError
		var early *certs.NotYetValidError
		state, mend := Wrong, p.Fix
		switch {
		case errors.As(p, &expired):
			state, mend = Expired, ""
			if own == nil {
				mend = "renew it on a control-plane node of the cluster, then copy it from there"
			}
		case errors.As(p, &early):
			state, mend = Expired, "set the clock of this machine: timedatectl"
		}
		if mend == "" && own != nil {
			q.addRemoval(p.File, state, p.Err.Error(), own)
		} else {
			q.add(p.File, state, p.Err.Error(), cmp.Or(mend, q.copyAgain()))
		}
	}
}

// issued judges a pair that the CA in file ca must have signed, if that exists.
func (q *review) issued(f keypair.Files, ca string, usages []x509.ExtKeyUsage) {
	pair := q.load(f)
	q.missing(f.Key)
	if pair.Cert != nil {
		want := certs.Leaf{CommonName: pair.Cert.Subject.CommonName, Usages: usages}
		q.report(keypair.Issued(pair, f, q.cas[ca], want, q.Now), nil)
		q.soon(f.Cert, pair.Cert)
	}
}

func (q *review) soon(name string, c *x509.Certificate) {
	if !q.Now.After(c.NotAfter) && q.Now.Add(soon).After(c.NotAfter) {
		q.add(name, Soon, "it expires at "+c.NotAfter.UTC().Format(time.RFC3339), "")
	}
}

// exposed judges the permissions of the files.
func (q *review) exposed() {
	for _, name := range q.files.names() {
		mode := q.files[name].Mode.Perm()
		at := name
		if from, ok := q.moved[name]; ok {
			at = from
		}
		switch {
		case q.Travel: // an import sets the modes
		case strings.HasSuffix(name, ".key") && mode&^keypair.WidestMode(name)&0o077 != 0:
			q.add(name, Exposed, fmt.Sprintf("its mode is %04o, so other users can read the private key", mode), q.commandf("chmod 600 %s", q.word(at)))
		case strings.HasSuffix(name, ".crt") && mode&0o022 != 0:
			q.add(name, Exposed, fmt.Sprintf("its mode is %04o, so other users can change it", mode), q.commandf("chmod 644 %s", q.word(at)))
		}
	}
}

// modeOf returns the mode with which a file is installed.
func modeOf(name string) fs.FileMode {
	if mode := keypair.WidestMode(name); mode != keypair.AccountKeyMode {
		return mode
	}
	return keyMode
}
