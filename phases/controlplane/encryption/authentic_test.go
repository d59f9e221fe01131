package encryption

import (
	"crypto"
	"testing"

	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/controlplane/atrest"
)

// forge writes a record as anyone can who may write ConfigMaps in kube-system.
func (c *cluster) forge(action Action, from, to string, stages []string, change func(*rotation.Record)) {
	r := &rotation.Record{
		Kind: rotation.Encryption, Stages: stages, Command: []string{"encryption", string(action), "--continue"},
		Data: map[string]string{dataAction: string(action), dataFrom: from, dataTo: to},
	}
	change(r)
	c.must(rotation.Store{API: c.api}.Begin(c.t.Context(), r))
}

func TestForgedRecordDecryptsNothing(t *testing.T) {
	for name, tc := range map[string]struct {
		action         Action
		rollback, says string
	}{
		"Enable":         {Enable, "", "did not record"},
		"Rotate":         {Rotate, "", "did not record"},
		"RotateRollback": {Rotate, "true", "did not record"},
		"EnableRollback": {Enable, "true", "no control plane has signed"},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, 2, func(c *cluster) {
				key := c.complete(Enable)
				c.forge(tc.action, key, atrest.Plain, rollbackStages(), func(r *rotation.Record) { r.Data[dataRollback] = tc.rollback })
				c.fails(c.finish(), tc.says)
				if got := c.settled(); got != key {
					t.Errorf("the key is %s, want %s", got, key)
				}
			})
		})
	}
}

func TestReplayedEnvelope(t *testing.T) {
	for says, keepsHistory := range map[string]bool{"was retired": true, "another change": false} {
		withCluster(t, 2, func(c *cluster) {
			c.on(Enable, 1)
			envelope := c.record().Keys
			c.must(c.finish())
			leaked, current := c.settled(), c.complete(Rotate)
			if !keepsHistory {
				c.must(c.planes[0].disk.Remove(c.t.Context(), "/pki/"+atrest.HistoryName))
			}
			c.forge(Rotate, current, leaked, stagesTo(leaked, true), func(r *rotation.Record) { r.Keys = envelope })
			c.fails(c.finish(), says)
			if got := c.settled(); got != current {
				t.Errorf("the key is %s, want %s", got, current)
			}
		})
	}
}

// Earlier versions of hactl sealed only the key, and did not sign rollbacks.
func TestEarlierRecords(t *testing.T) {
	withCluster(t, 2, func(c *cluster) {
		id, err := rotation.ReadIdentity(c.t.Context(), c.planes[0].disk)
		c.must(err)
		key := atrest.NewKey()
		envelope, err := id.Seal(key[:], map[string]crypto.PublicKey{"cp-1": c.planes[0].serving.Public(), "cp-2": c.planes[1].serving.Public()})
		c.must(err)
		c.forge(Enable, atrest.Plain, key.Name(), stagesTo(key.Name(), false), func(r *rotation.Record) { r.Keys = envelope })
		c.must(c.finish())
		if got := c.settled(); got != key.Name() {
			t.Errorf("the key is %s, want %s", got, key.Name())
		}

		c.on(Rotate, 1)
		rollback := Request{Action: Rotate, Rollback: true}
		c.must(c.run(c.planes[0], rollback, nil))
		c.must(rotation.Store{API: c.api}.Update(c.t.Context(), c.record(), func(r *rotation.Record) { delete(r.Data, dataProof) }))
		c.fails(c.finish(), "no control plane has signed")
		c.must(c.run(c.planes[0], rollback, nil))
		c.must(c.finish())
		if got := c.settled(); got != key.Name() {
			t.Errorf("after the rollback, the key is %s, want %s", got, key.Name())
		}
	})
}
