package rotateca

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/hactl/hactl/certs"
)

// A bridge is a new CA, signed by the old one. In stage sign, API servers and etcd send it along
// with their certificates, so that clients that know only the old CA keep working.

// bridgeKey holds the bridge of an external etcd whose CA key is only on one of its own hosts.
const bridgeKey = mirrorKey + "-bridge"

// crossSign returns nil if the old CA needs no bridge, cannot make one, or has its key elsewhere.
func (t *Task) crossSign(ctx context.Context, c change) (*anchor, error) {
	if c.Key != ClusterCA && c.Key != EtcdCA {
		return nil, nil
	}
	old := certs.Authority{Cert: c.Anchors[oldKey].cert, Key: t.private(ctx, c, oldKey)}
	cert, err := old.CrossSign(c.Anchors[newKey].cert)
	if errors.Is(err, certs.ErrPathLength) || errors.Is(err, certs.ErrExternalCA) {
		return nil, nil // see mayLeave
	}
	if err != nil {
		return nil, err
	}
	bridge := &anchor{}
	return bridge, bridge.UnmarshalText(certs.EncodeCert(cert))
}

// unbridgedEtcd returns the change of an external etcd's CA if it has no bridge yet.
func (t *Task) unbridgedEtcd() *change {
	i := slices.Index(t.plan.keys(), EtcdCA)
	if t.ExternalEtcd == nil || i < 0 || t.plan.changes[i].Bridge != nil {
		return nil
	}
	return &t.plan.changes[i]
}

// publishBridge runs on each etcd host in stage trust. The first that has the old key writes one.
func (t *Task) publishBridge(ctx context.Context) error {
	c := t.unbridgedEtcd()
	if c == nil || t.stage() != trust {
		return nil
	}
	bridge, err := t.crossSign(ctx, *c)
	if bridge == nil || err != nil {
		return err
	}
	return t.writeEtcd(ctx, bridgeKey, bridge.encode())
}

// fetchBridge adds what an etcd host has published to the plan, if it fits both CAs.
func (t *Task) fetchBridge(ctx context.Context) error {
	c := t.unbridgedEtcd()
	if c == nil {
		return nil
	}
	data, err := t.readEtcd(ctx, bridgeKey)
	var found anchor
	if found.UnmarshalText(data) == nil && found.sameKey(c.Anchors[newKey]) && c.Anchors[oldKey].issued(found.cert) {
		c.Bridge = &found
	}
	return err
}

// bridged returns the content of a certificate's file with the bridge that the stage needs, if any.
func (t *Task) bridged(file string, chain []byte) []byte {
	served := map[Key]string{ClusterCA: t.flagFile(apiServer, "tls-cert-file"), EtcdCA: t.flagFile(etcdPod, "cert-file")}
	for _, c := range t.plan.changes {
		if c.Bridge == nil || file != served[c.Key] {
			continue
		}
		if chain = bytes.ReplaceAll(chain, c.Bridge.encode(), nil); t.stage() == sign {
			chain = append(chain, c.Bridge.encode()...)
		}
	}
	return chain
}
