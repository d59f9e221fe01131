package snapshot

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/hactl/hactl/internal/faults"
)

// CheckReadable returns a fault unless an API server with that EncryptionConfiguration, nil for none, can read the
// saved objects. What only a KMS can decrypt counts as readable if the configuration names one.
func (c *Content) CheckReadable(ctx context.Context, configuration []byte) error {
	list := providers(configuration)
	has := func(name string) bool {
		return slices.ContainsFunc(list, func(p provider) bool { return p.name == name })
	}
	o := objects{keys: storageKeys(configuration)}
	var locked []string
	err := c.Each(ctx, func(kv *mvccpb.KeyValue, _ int64) error {
		key := string(kv.Key)
		plain, by := o.open(key, kv.Value)
		readable := plain != nil
		switch by {
		case kms:
			readable = has(kms)
		case "":
			readable = len(list) == 0 || has("identity") || !strings.HasPrefix(key, registry+"secrets/")
		}
		if !readable {
			locked = append(locked, key)
		}
		return nil
	})
	if err != nil || len(locked) == 0 {
		return err
	}
	return faults.CodeUnsafe.Fault(fmt.Sprintf("the API servers could not read %d objects of the snapshot, such as %q", len(locked), locked[0]),
		fmt.Errorf("their encryption at rest has changed since %s saved it", c.Node),
		"use a later snapshot", "or first add the earlier key or provider to the encryption configuration of each API server")
}
