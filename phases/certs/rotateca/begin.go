package rotateca

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/workflow"
)

// begin checks the cluster, and publishes a rotation with new keys.
func (t *Task) begin(ctx context.Context) error {
	if _, err := t.store().Servers(ctx); err != nil { // their mirror pods show an upgrade
		return err
	}
	cluster, err := t.Plane.Settled(ctx, t.api)
	if err != nil {
		return err
	}
	text, private, err := t.newPlan(ctx, cluster)
	if err != nil {
		return err
	}
	if t.plan, err = parsePlan(text); err != nil {
		return err
	}
	if err := t.checkCluster(ctx); err != nil {
		return err
	}
	if err := t.checkRestarts(ctx, trust); err != nil {
		return err
	}
	t.Secret = cmp.Or(t.Secret, config.Secret(certs.NewCertificateKey()))
	sealed, err := seal(t.Secret, handover{Plan: t.plan.id, Keys: private})
	if err != nil {
		return err
	}
	upload, err := t.uploadVersion(ctx)
	if err != nil {
		return err
	}
	if err := t.saveSecret(ctx); err != nil {
		return err
	}
	return t.publish(ctx, trust, map[string]string{planField: text, keysField: sealed, uploadField: upload, beganField: t.timestamp()})
}

func (t *Task) publish(ctx context.Context, s stage, data map[string]string) error {
	t.record = &rotation.Record{Kind: rotation.CA, Stages: s.onward(), Command: s.goal().args(), Data: data}
	return t.store().Begin(ctx, t.record)
}

// newPlan returns the encoded plan and the new private keys.
func (t *Task) newPlan(ctx context.Context, cluster *config.Cluster) (string, map[Key][]byte, error) {
	if t.From != "" && !slices.ContainsFunc(t.Keys, func(k Key) bool { return t.isSupplied(ctx, k) }) {
		return "", nil, faults.CodeUsage.Fault(t.From+" has none of the keys to rotate", nil,
			"name the files as in "+t.CertDir+", such as "+t.Keys[0].files(t.From).Key)
	}
	var changes []change
	private := map[Key][]byte{}
	for _, k := range t.Keys {
		old, err := t.current(ctx, k)
		if err != nil {
			return "", nil, err
		}
		c := change{Key: k, Anchors: [2]anchor{old}}
		pair, err := t.newPair(ctx, c, cluster)
		if err == nil {
			err = t.setNew(ctx, &c, pair)
		}
		if err == nil {
			private[k], err = certs.EncodeKey(pair.Key)
		}
		if err != nil {
			return "", nil, err
		}
		changes = append(changes, c)
	}
	text, err := json.Marshal(changes)
	return string(text), private, cmp.Or(err, t.checkDistinct(ctx, changes))
}

// current returns the anchor that signs on this control plane.
func (t *Task) current(ctx context.Context, k Key) (anchor, error) {
	const fix = "rotate only the other keys: name them instead of all"
	list := t.anchorsOf(ctx, k)
	if k == EtcdCA && t.ExternalEtcd != nil {
		client := t.pair(ctx, t.layout.etcdClient).Cert
		if i := slices.IndexFunc(list, func(a anchor) bool { return a.issued(client) }); i >= 0 {
			return list[i], nil
		}
		return anchor{}, faults.CodeUnsafe.Fault("etcd-ca cannot be rotated: the external etcd does not use one CA for servers and clients",
			nil, fix)
	}
	file := k.files(t.CertDir).Key
	key := t.pair(ctx, keypair.Files{Key: file}).Key
	if key == nil {
		return anchor{}, faults.CodeUnsafe.Fault(fmt.Sprintf("%s cannot be rotated without its private key %s", k, file), nil,
			"put the key on all control planes", "or "+fix)
	}
	i := slices.IndexFunc(list, anchor{public: key.Public()}.sameKey)
	if i < 0 {
		return anchor{}, faults.CodeUnsafe.Fault(fmt.Sprintf("%s does not belong to %q, which the API server trusts", file, t.layout.anchors[k]),
			nil,
			"check the files: hactl certs verify")
	}
	return list[i], nil
}

func (t *Task) isSupplied(ctx context.Context, k Key) bool {
	f := k.files(t.From)
	return t.From != "" && nodefiles.Any(ctx, t.Host, f.Cert, f.Key)
}

// newPair returns the new key and, for a CA, its certificate.
func (t *Task) newPair(ctx context.Context, c change, cluster *config.Cluster) (certs.Pair, error) {
	if t.isSupplied(ctx, c.Key) {
		return t.supplied(ctx, c)
	}
	if t.From != "" {
		workflow.Warn(ctx, c.Key.files(t.From).Key+" does not exist, so this key is generated")
	}
	key, err := certs.NewKey(certs.AlgorithmOf(c.Anchors[oldKey].public))
	if err != nil || c.Key == ServiceAccount {
		return certs.Pair{Key: key}, err
	}
	name := c.Key.commonName()
	if c.needsOtherName() {
		name += "-" + t.Now().UTC().Format("20060102-150405")
	}
	ca, err := certs.NewAuthority(certs.AuthoritySpec{CommonName: name, Validity: cluster.CAValidity}, key, t.Now())
	if err != nil {
		return certs.Pair{}, err
	}
	return certs.Pair{Cert: ca.Cert, Key: key}, nil
}

// needsOtherName reports whether only names can tell the two CAs apart. OpenSSL takes the first
// issuer whose name and key identifier fit, and Go gave CAs none before 1.15 (golang/go#26676).
func (c change) needsOtherName() bool { return len(c.Anchors[oldKey].cert.SubjectKeyId) == 0 }

func (k Key) commonName() string {
	if k == ClusterCA {
		return "kubernetes"
	}
	return string(k)
}

// suppliedLimit is the largest supplied file, in bytes.
const suppliedLimit = 1 << 20

func (t *Task) readSupplied(ctx context.Context, k Key) (certs.Pair, keypair.Problems) {
	f := k.files(t.From)
	if k == ServiceAccount {
		f.Cert = ""
	}
	return keypair.Load(func(file string) ([]byte, error) {
		data, err := t.Host.ReadHead(ctx, file, suppliedLimit+1)
		if len(data) > suppliedLimit {
			return nil, &textfile.SizeError{Limit: suppliedLimit}
		}
		return append([]byte{}, data...), err
	}, f)
}

// supplied returns the user's pair if it can issue what the old one has issued on this host.
func (t *Task) supplied(ctx context.Context, c change) (certs.Pair, error) {
	f := c.Key.files(t.From)
	pair, problems := t.readSupplied(ctx, c.Key)
	if len(problems) == 0 && pair.Cert != nil {
		f.CN = c.Key.commonName()
		problems = keypair.Authority(pair, f, nil, t.Now(), t.issuedBy(ctx, c.Anchors[oldKey])...)
		for _, w := range keypair.Warnings(pair, f, t.Now()) {
			workflow.Warn(ctx, w.Error())
		}
	}
	if len(problems) > 0 {
		return pair, faults.CodeUsage.Fault(fmt.Sprintf("the supplied %s cannot be used", c.Key), problems,
			problems.Fixes("correct the files in "+t.From)...)
	}
	if certs.AlgorithmOf(pair.Key.Public()) == "" {
		return pair, faults.CodeUsage.Fault(f.Key+" has an unsupported size", nil,
			"use RSA with 2048, 3072 or 4096 bits, or ECDSA P-256 or P-384")
	}
	if pair.Cert != nil && c.needsOtherName() && pair.Cert.Subject.String() == c.Anchors[oldKey].cert.Subject.String() {
		return pair, faults.CodeUsage.Fault(f.Cert+" has the subject of the old CA, which has no key identifier",
			errors.New("clients that use OpenSSL could not tell them apart"), "give the new CA another subject")
	}
	if len(pair.Chain) > 0 {
		workflow.Warn(ctx, "only the first certificate of "+f.Cert+" is used: its issuers would let in every client that they have signed")
	}
	return pair, nil
}

func (t *Task) issuedBy(ctx context.Context, ca anchor) (leaves []certs.Leaf) {
	for _, f := range t.layout.leaves {
		if cert := t.pair(ctx, f).Cert; ca.issued(cert) {
			leaves = append(leaves, successor(cert))
		}
	}
	return leaves
}

// setNew completes a change with its new side.
func (t *Task) setNew(ctx context.Context, c *change, pair certs.Pair) error {
	if c.Key == ServiceAccount {
		public, err := certs.EncodePublicKey(pair.Key.Public())
		return cmp.Or(err, c.Anchors[newKey].UnmarshalText(public))
	}
	err := c.Anchors[newKey].UnmarshalText(certs.EncodeCert(pair.Cert))
	if err == nil {
		c.Bridge, err = t.crossSign(ctx, *c)
	}
	return err
}

// checkDistinct refuses a key with two purposes: a file would not show which one it serves.
func (t *Task) checkDistinct(ctx context.Context, changes []change) error {
	for i, c := range changes {
		next := c.Anchors[newKey]
		used := next.issued(c.Anchors[oldKey].cert) || slices.ContainsFunc(changes[:i], func(o change) bool { return o.has(next) })
		for _, k := range Keys() {
			trusted := t.anchorsOf(ctx, k)
			used = used || slices.ContainsFunc(trusted, next.sameKey)
			if k != c.Key && slices.ContainsFunc(trusted, c.Anchors[oldKey].sameKey) {
				return faults.CodeUnsafe.Fault(fmt.Sprintf("%s cannot be rotated, because it also serves as %s", c.Key, k), nil,
					"rotate only the other keys")
			}
		}
		if used {
			return faults.CodeUsage.Fault(fmt.Sprintf("the supplied %s has a key that is in use already", c.Key), nil,
				"give each CA a new key of its own")
		}
	}
	return nil
}
