package cri

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

const (
	// answerLimit is the timeout of a call that only reads.
	answerLimit = 5 * time.Second
	// largestAnswer covers machines with very many containers.
	largestAnswer = 16 << 20
)

// Client is a runtime behind a unix socket.
type Client struct {
	socket  string // with its scheme
	limit   time.Duration
	conn    *grpc.ClientConn
	dialed  atomic.Pointer[error] // of the last dial, nil if it went well
	runtime runtimeapi.RuntimeServiceClient
	images  runtimeapi.ImageServiceClient
}

var _ Runtime = (*Client)(nil)

// Dial returns a client for the runtime behind socket, which is an absolute path
// or a unix:// address. The client connects at the first call and reconnects if
// the connection breaks, so errors of the socket are returned by the calls. The
// caller must call Close.
func Dial(socket string) *Client {
	path := strings.TrimPrefix(socket, scheme)
	c := &Client{socket: socket, limit: answerLimit}
	if filepath.IsAbs(path) {
		c.socket = scheme + path
	}
	dial := func(ctx context.Context, _ string) (conn net.Conn, err error) {
		defer func() { c.dialed.Store(&err) }()
		if !filepath.IsAbs(path) {
			return nil, &fs.PathError{Op: "dial", Path: socket, Err: fs.ErrNotExist}
		}
		return new(net.Dialer).DialContext(ctx, "unix", path)
	}
	conn, err := grpc.NewClient("passthrough:///cri",
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(dial),
		grpc.WithAuthority("localhost"),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
			MinConnectTimeout: 2 * answerLimit,
		}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(largestAnswer)),
	)
	if err != nil {
		// The arguments do not depend on the input.
		panic(err)
	}
	c.conn = conn
	c.runtime, c.images = runtimeapi.NewRuntimeServiceClient(conn), runtimeapi.NewImageServiceClient(conn)
	return c
}

// Close closes the connection, which ends all calls.
func (c *Client) Close() {
	_ = c.conn.Close() // the only error is that it is already closed
}

// Status implements Runtime.
func (c *Client) Status(ctx context.Context) (Status, error) {
	r, err := ask(ctx, c, c.runtime.Status, &runtimeapi.StatusRequest{Verbose: true})
	if err != nil {
		return Status{}, err
	}
	var s Status
	s.readSettings(r.GetInfo())
	for _, cond := range r.GetStatus().GetConditions() {
		if cond.GetType() == runtimeapi.RuntimeReady {
			s.Runtime = Condition{Met: cond.GetStatus(), Reason: cond.GetReason(), Message: cond.GetMessage()}
		}
	}
	config, err := ask(ctx, c, c.runtime.RuntimeConfig, &runtimeapi.RuntimeConfigRequest{})
	if status.Code(err) == codes.Unimplemented {
		return s, nil
	}
	if err != nil {
		return Status{}, err
	}
	// If the field is absent, the driver is not known, although the zero value
	// of the enumeration is "systemd".
	if linux := config.GetLinux(); linux != nil {
		s.CgroupDriver = strings.ToLower(linux.GetCgroupDriver().String())
	}
	return s, nil
}

// ImageExists implements Runtime.
func (c *Client) ImageExists(ctx context.Context, image string) (bool, error) {
	r, err := ask(ctx, c, c.images.ImageStatus, &runtimeapi.ImageStatusRequest{Image: &runtimeapi.ImageSpec{Image: image}})
	if err != nil {
		return false, err
	}
	return r.GetImage() != nil, nil
}

// PullImage implements Runtime.
func (c *Client) PullImage(ctx context.Context, image string) error {
	_, err := c.images.PullImage(ctx, &runtimeapi.PullImageRequest{Image: &runtimeapi.ImageSpec{Image: image}})
	if err != nil {
		return c.explain(ctx, err)
	}
	return nil
}

// Containers implements Runtime.
func (c *Client) Containers(ctx context.Context, f Filter) ([]Container, error) {
	r, err := ask(ctx, c, c.runtime.ListContainers, &runtimeapi.ListContainersRequest{
		Filter: &runtimeapi.ContainerFilter{LabelSelector: f.labels()},
	})
	if err != nil {
		return nil, err
	}
	var list []Container
	for _, each := range r.GetContainers() {
		r, err := ask(ctx, c, c.runtime.ContainerStatus, &runtimeapi.ContainerStatusRequest{ContainerId: each.GetId()})
		if c.vanished(ctx, each.GetId(), err) {
			continue // removed since it was listed
		}
		if err != nil {
			return nil, err
		}
		list = append(list, container(r.GetStatus()))
	}
	SortContainers(list)
	return list, nil
}

// vanished reports whether a call failed because the container no longer exists.
// cri-dockerd passes on Docker's error without a code, so the list decides.
func (c *Client) vanished(ctx context.Context, id string, err error) bool {
	if code := status.Code(err); code != codes.Unknown {
		return code == codes.NotFound
	}
	r, err := ask(ctx, c, c.runtime.ListContainers, &runtimeapi.ListContainersRequest{})
	isIt := func(each *runtimeapi.Container) bool { return each.GetId() == id }
	return err == nil && !slices.ContainsFunc(r.GetContainers(), isIt)
}

func container(s *runtimeapi.ContainerStatus) Container {
	states := map[runtimeapi.ContainerState]State{
		runtimeapi.ContainerState_CONTAINER_CREATED: Created,
		runtimeapi.ContainerState_CONTAINER_RUNNING: Running,
		runtimeapi.ContainerState_CONTAINER_EXITED:  Exited,
	}
	labels := s.GetLabels()
	return Container{
		ID:        s.GetId(),
		Namespace: labels[labelNamespace], Pod: labels[labelPod], PodUID: labels[labelUID], Name: s.GetMetadata().GetName(),
		State:     cmp.Or(states[s.GetState()], Unknown),
		Attempt:   int(s.GetMetadata().GetAttempt()),
		ExitCode:  int(s.GetExitCode()),
		CreatedAt: moment(s.GetCreatedAt()),
		LogPath:   s.GetLogPath(),
	}
}

func moment(nanoseconds int64) time.Time {
	if nanoseconds <= 0 {
		return time.Time{}
	}
	return time.Unix(0, nanoseconds).UTC()
}

// Logs implements Runtime. It reads the log file.
func (c *Client) Logs(ctx context.Context, of Container, lines int) ([]string, error) {
	found, err := tail(ctx, of.LogPath, lines)
	if err != nil {
		return nil, fmt.Errorf("log of container %s: %w", of.Name, err)
	}
	return found, nil
}

// Sandboxes implements Runtime.
func (c *Client) Sandboxes(ctx context.Context) ([]Sandbox, error) {
	r, err := ask(ctx, c, c.runtime.ListPodSandbox, &runtimeapi.ListPodSandboxRequest{})
	if err != nil {
		return nil, err
	}
	var list []Sandbox
	for _, s := range r.GetItems() {
		labels := s.GetLabels()
		if labels[labelPod] == "" {
			continue
		}
		list = append(list, Sandbox{
			ID: s.GetId(), Namespace: labels[labelNamespace], Pod: labels[labelPod], PodUID: labels[labelUID],
			Ready:     s.GetState() == runtimeapi.PodSandboxState_SANDBOX_READY,
			CreatedAt: moment(s.GetCreatedAt()),
		})
	}
	SortSandboxes(list)
	return list, nil
}

// StopSandbox implements Runtime.
func (c *Client) StopSandbox(ctx context.Context, id string) error {
	_, err := c.runtime.StopPodSandbox(ctx, &runtimeapi.StopPodSandboxRequest{PodSandboxId: id})
	return c.done(ctx, err)
}

// RemoveSandbox implements Runtime.
func (c *Client) RemoveSandbox(ctx context.Context, id string) error {
	request := &runtimeapi.RemovePodSandboxRequest{PodSandboxId: id}
	_, err := c.runtime.RemovePodSandbox(ctx, request)
	if status.Code(err) == codes.FailedPrecondition && c.deleteLeakedTasks(ctx, id) {
		_, err = c.runtime.RemovePodSandbox(ctx, request)
	}
	return c.done(ctx, err)
}

// StopContainer implements Runtime.
func (c *Client) StopContainer(ctx context.Context, id string, grace time.Duration) error {
	_, err := c.runtime.StopContainer(ctx, &runtimeapi.StopContainerRequest{ContainerId: id, Timeout: int64(grace / time.Second)})
	if c.vanished(ctx, id, err) {
		return nil
	}
	return c.done(ctx, err)
}

// done returns nil if err is nil or says that the object does not exist.
func (c *Client) done(ctx context.Context, err error) error {
	if err == nil || status.Code(err) == codes.NotFound {
		return nil
	}
	return c.explain(ctx, err)
}

// ask makes a call that only reads, with the timeout of the client.
func ask[Q, R any](ctx context.Context, c *Client, call func(context.Context, Q, ...grpc.CallOption) (R, error), q Q) (R, error) {
	limited, cancel := context.WithTimeout(ctx, c.limit)
	defer cancel()
	r, err := call(limited, q)
	// Other calls have no timeout: there, this code is about a registry or a network plugin.
	if status.Code(err) == codes.DeadlineExceeded && ctx.Err() == nil {
		return r, &SocketError{Socket: c.socket, Reason: ErrNoAnswer, Err: err}
	}
	if err != nil {
		return r, c.explain(ctx, err)
	}
	return r, nil
}

// explain returns the cause of the end of ctx if ctx has ended, or else what is
// wrong with the runtime.
func (c *Client) explain(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("container runtime %s: %w", c.socket, context.Cause(ctx))
	}
	var dialed error
	if p := c.dialed.Load(); p != nil {
		dialed = *p
	}
	return explain(c.socket, err, dialed)
}
