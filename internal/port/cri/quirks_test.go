package cri

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// quirky answers as containerd does behind a firewall, and as cri-dockerd does for a
// container that is removed after it was listed.
type quirky struct {
	runtimeapi.UnimplementedRuntimeServiceServer
	runtimeapi.UnimplementedImageServiceServer
	listings atomic.Int32 // how many more lists have the container
}

func (q *quirky) client(t *testing.T) *Client {
	return dial(t, serve(t, func(g *grpc.Server) {
		runtimeapi.RegisterRuntimeServiceServer(g, q)
		runtimeapi.RegisterImageServiceServer(g, q)
	}))
}

func (*quirky) Status(_ context.Context, r *runtimeapi.StatusRequest) (*runtimeapi.StatusResponse, error) {
	answer := &runtimeapi.StatusResponse{}
	if r.GetVerbose() {
		answer.Info = map[string]string{"config": `{"sandboxImage": "pause:3.8"}`}
	}
	return answer, nil
}

func (*quirky) PullImage(context.Context, *runtimeapi.PullImageRequest) (*runtimeapi.PullImageResponse, error) {
	return nil, status.Error(codes.DeadlineExceeded, "dial tcp 192.0.2.1:443: i/o timeout")
}

func (q *quirky) ListContainers(context.Context, *runtimeapi.ListContainersRequest) (*runtimeapi.ListContainersResponse, error) {
	answer := &runtimeapi.ListContainersResponse{}
	if q.listings.Add(-1) >= 0 {
		answer.Containers = []*runtimeapi.Container{{Id: "a"}}
	}
	return answer, nil
}

func (*quirky) ContainerStatus(context.Context, *runtimeapi.ContainerStatusRequest) (*runtimeapi.ContainerStatusResponse, error) {
	return nil, errors.New("an error without a code")
}

func TestRegistryTimeout(t *testing.T) {
	err := new(quirky).client(t).PullImage(t.Context(), "pause")
	var socket *SocketError
	if err == nil || errors.As(err, &socket) || !strings.Contains(err.Error(), "192.0.2.1:443") {
		t.Errorf("got %v, want the registry's timeout", err)
	}
}

func TestVanishedContainer(t *testing.T) {
	for listings, fails := range map[int32]bool{1: false, 2: true} {
		q := &quirky{}
		q.listings.Store(listings)
		if list, err := q.client(t).Containers(t.Context(), Filter{}); len(list) > 0 || (err != nil) != fails {
			t.Errorf("listed %d times: %v, %v; want an error: %t", listings, list, err, fails)
		}
	}
}

func TestSandboxImage(t *testing.T) {
	if s, err := new(quirky).client(t).Status(t.Context()); err != nil || s.SandboxImage != "pause:3.8" {
		t.Errorf("got %+v, %v", s, err)
	}
}
