package encryption

import (
	"context"
	"errors"
	"fmt"

	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
)

// proveWriters has each API server write a Secret, and looks at it in the datastore. That also
// proves that the census reads the right place.
func proveWriters(ctx context.Context, t *Task) error {
	for _, s := range t.servers {
		key, err := t.writeKeyOf(ctx, t.Dial(s.URL))
		if err != nil {
			return fmt.Errorf("write a Secret through %s: %w", s.Node, err)
		}
		if key == t.to() {
			continue
		}
		if err := t.withdraw(ctx, s.Node); err != nil {
			return err
		}
		return faults.CodeUnsafe.Fault(fmt.Sprintf("the API server of %s writes with key %q instead of %q", s.Node, key, t.to()), nil,
			"run the same command on "+s.Node)
	}
	return nil
}

func (t *Task) writeKeyOf(ctx context.Context, api kube.API) (string, error) {
	probe := atrest.Secret()
	probe.Name += "-probe"
	if err := remove(ctx, api, probe); err != nil { // of an interrupted run
		return "", err
	}
	if err := kube.PutAll(ctx, api, wait.Outage, probe.DeepCopy()); err != nil {
		return "", err
	}
	value, err := t.Data.Read(ctx, Secrets, probe.Namespace+"/"+probe.Name)
	if err == nil && value == nil {
		err = errors.New("it is not in the datastore that this node's API server names")
	}
	return atrest.KeyOf(value), errors.Join(err, remove(ctx, api, probe))
}
