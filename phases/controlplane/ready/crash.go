package ready

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/wait"
)

// diagnose returns the cause of a timeout if it is visible: a component that
// exited and that the kubelet has not restarted during the wait.
func (t *Task) diagnose(ctx context.Context, err error) error {
	var timeout *wait.TimeoutError
	if !errors.As(err, &timeout) {
		return err
	}
	for _, name := range t.names() {
		if crash := crashlog.Crashed(ctx, t.Runtime, crashlog.Dead(ctx, t.Runtime, name)); crash != nil {
			return crash
		}
	}
	return err
}

// status describes why the component is not healthy: the state of its container,
// or else err.
func (t *Task) status(ctx context.Context, name string, err error) string {
	c, ok := crashlog.Newest(ctx, t.Runtime, name)
	switch {
	case !ok:
		return "no container yet"
	case c.State == cri.Exited:
		return fmt.Sprintf("exited with code %d, attempt %d", c.ExitCode, c.Attempt+1)
	case c.State != cri.Running:
		return "container " + string(c.State)
	}
	return short(err)
}

var errOldPod = errors.New("the pod of an earlier manifest still answers")

// oldPod returns an error if the pod that answers may be that of an earlier
// manifest, which the kubelet is about to stop. The new pod cannot serve until
// then. It returns nil if the runtime does not answer.
func (t *Task) oldPod(ctx context.Context, name string) error {
	if c, ok := crashlog.Newest(ctx, t.Runtime, name); ok && c.State == cri.Exited {
		return errOldPod
	}
	sandboxes, err := t.Runtime.Sandboxes(ctx)
	if err != nil {
		return nil
	}
	ready := slices.DeleteFunc(sandboxes, func(s cri.Sandbox) bool {
		return !s.Ready || s.Namespace != metav1.NamespaceSystem || !strings.HasPrefix(s.Pod, name+"-")
	})
	if len(ready) > 1 {
		return errOldPod
	}
	return nil
}
