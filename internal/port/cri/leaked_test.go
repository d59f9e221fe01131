package cri

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// leaky answers as containerd does: it removes no sandbox while one of its containers has a task.
type leaky struct {
	runtimeapi.UnimplementedRuntimeServiceServer
	containers []*runtimeapi.Container
	refusal    codes.Code

	mu       sync.Mutex
	tasks    map[string]bool // by the ID of the container
	removals int
}

func (l *leaky) ListContainers(_ context.Context, r *runtimeapi.ListContainersRequest) (*runtimeapi.ListContainersResponse, error) {
	answer := &runtimeapi.ListContainersResponse{}
	sandbox, state := r.GetFilter().GetPodSandboxId(), r.GetFilter().GetState()
	for _, c := range l.containers {
		if (sandbox == "" || sandbox == c.PodSandboxId) && (state == nil || state.State == c.State) {
			answer.Containers = append(answer.Containers, c)
		}
	}
	return answer, nil
}

func (l *leaky) RemovePodSandbox(_ context.Context, r *runtimeapi.RemovePodSandboxRequest) (*runtimeapi.RemovePodSandboxResponse, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.removals++
	for _, c := range l.containers {
		if c.PodSandboxId == r.GetPodSandboxId() && l.tasks[c.Id] {
			return nil, status.Error(l.refusal, "cannot delete running task "+c.Id)
		}
	}
	return &runtimeapi.RemovePodSandboxResponse{}, nil
}

func (l *leaky) deleteTask(_ any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
	var id wrapperspb.StringValue
	if err := decode(&id); err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	ofKubernetes := slices.Equal(metadata.ValueFromIncomingContext(ctx, "containerd-namespace"), []string{"k8s.io"})
	if !ofKubernetes || !l.tasks[id.Value] {
		return nil, status.Error(codes.NotFound, "task not found")
	}
	delete(l.tasks, id.Value)
	return &emptypb.Empty{}, nil
}

func TestLeakedTask(t *testing.T) {
	const exited, running = runtimeapi.ContainerState_CONTAINER_EXITED, runtimeapi.ContainerState_CONTAINER_RUNNING
	for name, c := range map[string]struct {
		tasks, left  string
		refusal      codes.Code
		otherRuntime bool
		removals     int
		fails        bool
	}{
		"none":             {refusal: codes.FailedPrecondition, removals: 1},
		"two":              {tasks: "first second", refusal: codes.FailedPrecondition, removals: 2},
		"another pod's":    {tasks: "first foreign", left: "foreign", refusal: codes.FailedPrecondition, removals: 2},
		"a container runs": {tasks: "live", left: "live", refusal: codes.FailedPrecondition, removals: 1, fails: true},
		"another refusal":  {tasks: "first", left: "first", refusal: codes.Unknown, removals: 1, fails: true},
		"another runtime":  {tasks: "first", left: "first", refusal: codes.FailedPrecondition, otherRuntime: true, removals: 1, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			l := &leaky{refusal: c.refusal, tasks: map[string]bool{}, containers: []*runtimeapi.Container{
				{Id: "first", PodSandboxId: "pod", State: exited},
				{Id: "second", PodSandboxId: "pod", State: exited},
				{Id: "third", PodSandboxId: "pod", State: exited},
				{Id: "live", PodSandboxId: "pod", State: running},
				{Id: "foreign", PodSandboxId: "other", State: exited},
			}}
			for id := range strings.FieldsSeq(c.tasks) {
				l.tasks[id] = true
			}
			client := dial(t, serve(t, func(g *grpc.Server) {
				runtimeapi.RegisterRuntimeServiceServer(g, l)
				if !c.otherRuntime {
					g.RegisterService(&grpc.ServiceDesc{
						ServiceName: "containerd.services.tasks.v1.Tasks",
						Methods:     []grpc.MethodDesc{{MethodName: "Delete", Handler: l.deleteTask}},
					}, nil)
				}
			}))

			err := client.RemoveSandbox(t.Context(), "pod")
			if (err != nil) != c.fails || c.fails && !strings.Contains(err.Error(), "cannot delete running task") {
				t.Errorf("got %v; want the runtime's refusal: %t", err, c.fails)
			}
			l.mu.Lock()
			defer l.mu.Unlock()
			if left := strings.Join(slices.Sorted(maps.Keys(l.tasks)), " "); left != c.left || l.removals != c.removals {
				t.Errorf("tasks %q are left after %d removals, want %q after %d", left, l.removals, c.left, c.removals)
			}
		})
	}
}
