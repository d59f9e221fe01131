package cri

import (
	"context"
	"encoding/json"
	"fmt"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// PID returns the main process of a running container. The CRI has no field for it, so it
// is read from the verbose status, which crictl inspect shows as info.pid.
func (c *Client) PID(ctx context.Context, container string) (int, error) {
	r, err := ask(ctx, c, c.runtime.ContainerStatus, &runtimeapi.ContainerStatusRequest{ContainerId: container, Verbose: true})
	if err != nil {
		return 0, err
	}
	var info struct {
		PID int `json:"pid"`
	}
	if json.Unmarshal([]byte(r.GetInfo()["info"]), &info) != nil || info.PID <= 0 {
		return 0, fmt.Errorf("the runtime names no process of container %s", container)
	}
	return info.PID, nil
}

// Command returns the command line of a container, even after its end. crictl inspect shows it as
// info.runtimeSpec.process.args.
func (c *Client) Command(ctx context.Context, container string) ([]string, error) {
	r, err := ask(ctx, c, c.runtime.ContainerStatus, &runtimeapi.ContainerStatusRequest{ContainerId: container, Verbose: true})
	if err != nil {
		return nil, err
	}
	var info struct {
		RuntimeSpec struct{ Process struct{ Args []string } }
	}
	err = json.Unmarshal([]byte(r.GetInfo()["info"]), &info)
	if err != nil {
		return nil, fmt.Errorf("read the command of container %s: %w", container, err)
	}
	return info.RuntimeSpec.Process.Args, nil
}
