package cri

import (
	"context"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// Exec runs a command in a container, as the kubelet does for a probe. It fails only if the runtime cannot run
// the command, whatever the command's exit code.
func (c *Client) Exec(ctx context.Context, container string, command ...string) error {
	_, err := ask(ctx, c, c.runtime.ExecSync, &runtimeapi.ExecSyncRequest{ContainerId: container, Cmd: command})
	return err
}
