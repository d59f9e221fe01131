package cri

import (
	"context"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// deleteTask is a method of containerd's own API, which it serves on the socket of the CRI. Its request has
// the form of a StringValue, with the ID of the container. It refuses a task that runs or is paused.
const deleteTask = "/containerd.services.tasks.v1.Tasks/Delete"

// deleteLeakedTasks deletes the tasks that containerd still has for exited containers of the sandbox, and
// reports whether there was one.
//
// A kubelet that is stopped while it starts a container can leave such a task, which was created but never
// started. containerd then refuses to remove the pod, and no call of the CRI changes that
// (https://github.com/containerd/containerd/issues/11037).
func (c *Client) deleteLeakedTasks(ctx context.Context, sandbox string) (deleted bool) {
	exited := &runtimeapi.ContainerStateValue{State: runtimeapi.ContainerState_CONTAINER_EXITED}
	r, err := ask(ctx, c, c.runtime.ListContainers, &runtimeapi.ListContainersRequest{
		Filter: &runtimeapi.ContainerFilter{PodSandboxId: sandbox, State: exited},
	})
	if err != nil {
		return false
	}
	ctx = metadata.AppendToOutgoingContext(ctx, "containerd-namespace", "k8s.io")
	for _, each := range r.GetContainers() {
		// Most have no task, and other runtimes do not know the method.
		if c.conn.Invoke(ctx, deleteTask, wrapperspb.String(each.GetId()), &emptypb.Empty{}) == nil {
			deleted = true
		}
	}
	return deleted
}
