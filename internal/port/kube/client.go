package kube

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
)

const (
	// callLimit is the timeout of one call, in case the server hangs.
	callLimit = wait.Busy
	// sizeLimit is the largest answer, and the largest event of a watch, in bytes.
	// Objects have less than 2 MiB (etcd v3.7, --max-request-bytes).
	sizeLimit = 16 << 20
	// A read whose connection is lost is sent again up to lostRetries times,
	// after lostPause, which doubles each time.
	lostRetries = 3
	lostPause   = 50 * time.Millisecond
)

// errTooLarge says that an answer is larger than sizeLimit.
var errTooLarge = fmt.Errorf("the server's answer has more than %d MiB", sizeLimit>>20)

// Client is the API of a real cluster over one HTTP/2 connection.
type Client struct {
	load func(context.Context) (*rest.Config, error)
	mu   sync.Mutex
	conn *connection
}

// connection is the client and the base URL of the server.
type connection struct {
	http *http.Client
	base *url.URL
	// config is what both were made of.
	config *rest.Config
	// certFile is the client certificate, if it is read from a file.
	certFile string
}

// NewClient returns a client. It calls load at the first call, and at later
// calls until load succeeds, so a client can be made before its kubeconfig.
func NewClient(load func(context.Context) (*rest.Config, error)) *Client {
	return &Client{load: load}
}

func (c *Client) connect(ctx context.Context) (*connection, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn != nil {
		return c.conn, nil
	}
	config, err := c.load(ctx)
	if err != nil {
		return nil, err
	}
	config = rest.CopyConfig(config)
	config.Timeout, config.UserAgent = 0, manager
	config.ExecProvider = withoutSettings(config.ExecProvider)
	config.GroupVersion = &metav1.Unversioned
	base, _, err := rest.DefaultServerUrlFor(config)
	if err != nil {
		return nil, err
	}
	client, err := rest.HTTPClientFor(config)
	if err != nil {
		return nil, err
	}
	c.conn = &connection{http: client, base: base, config: config, certFile: config.CertFile}
	return c.conn, nil
}

// withoutSettings returns a copy in which the program's variables for hactl's
// settings, which may be secrets, are empty. client-go adds its variables to all
// of this process; the last value of a name counts.
func withoutSettings(program *clientcmdapi.ExecConfig) *clientcmdapi.ExecConfig {
	program = program.DeepCopy()
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); program != nil && strings.HasPrefix(name, host.SettingPrefix) {
			program.Env = append(program.Env, clientcmdapi.ExecEnvVar{Name: name})
		}
	}
	return program
}

// call is one request.
type call struct {
	method, path string
	query        url.Values
	accept       string // "" means JSON
	contentType  string
	body         any // encoded as JSON; nil means none
}

// sendOnce returns the response, whatever its status. The caller closes the body.
func (c *connection) sendOnce(ctx context.Context, r call) (*http.Response, error) {
	var body io.Reader
	if r.body != nil {
		data, err := json.Marshal(r.body)
		if err != nil {
			return nil, err
		}
		body = bytes.NewReader(data)
	}
	to := *c.base
	path, err := url.PathUnescape(strings.TrimSuffix(to.Path, "/") + r.path)
	if err != nil {
		return nil, err
	}
	to.Path, to.RawQuery = path, r.query.Encode()
	req, err := http.NewRequestWithContext(ctx, r.method, to.String(), body)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept", cmp.Or(r.accept, "application/json, */*"))
	if r.contentType != "" {
		req.Header.Set("Content-Type", r.contentType)
	}
	return c.http.Do(req)
}

// do returns the body, and an error if the status is one. It repeats a read whose
// connection was lost: a load balancer that reloads, or whose server has just
// ended, closes connections without an answer, and the next one reaches a server.
func (c *Client) do(ctx context.Context, r call) ([]byte, error) {
	data, err := c.once(ctx, r)
	for pause := lostPause; r.method == http.MethodGet && lost(err) && pause < lostPause<<lostRetries; pause *= 2 {
		if !sleep(ctx, pause) {
			return nil, context.Cause(ctx)
		}
		data, err = c.once(ctx, r)
	}
	return data, err
}

// once is do without repetitions.
func (c *Client) once(ctx context.Context, r call) (data []byte, err error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	limited, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	defer func() {
		if err != nil && ctx.Err() != nil {
			err = context.Cause(ctx)
		}
	}()
	resp, err := c.send(limited, r)
	if err != nil {
		return nil, err
	}
	data, err = io.ReadAll(&limitedReader{resp.Body, sizeLimit})
	if err := errors.Join(err, resp.Body.Close()); err != nil {
		return nil, err
	}
	return data, statusError(resp, r, data)
}

// limitedReader reads at most left bytes, and then fails with errTooLarge.
type limitedReader struct {
	from io.Reader
	left int
}

func (r *limitedReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	if r.left -= n; r.left < 0 {
		return 0, errTooLarge
	}
	return n, err
}

// statusError returns the error that the server sent, nil on success.
func statusError(resp *http.Response, r call, body []byte) error {
	if resp.StatusCode < 300 {
		return nil
	}
	var status metav1.Status
	if decode(body, &status) == nil && status.Kind == "Status" && status.Status == metav1.StatusFailure {
		return &apierrors.StatusError{ErrStatus: status}
	}
	generic := apierrors.NewGenericServerResponse(resp.StatusCode, r.method, metav1.Unversioned.WithResource("").GroupResource(),
		"", strings.TrimSpace(string(body)), 0, true)
	generic.ErrStatus.Message = r.method + " " + r.path + ": " + resp.Status
	return generic
}

// into sends the request and decodes the answer into obj.
func (c *Client) into(ctx context.Context, r call, obj runtime.Object) error {
	data, err := c.do(ctx, r)
	if err != nil {
		return err
	}
	return decode(data, obj)
}

// Get implements API.
func (c *Client) Get(ctx context.Context, obj Object) error {
	k, err := kindOfNamed(obj)
	if err != nil {
		return err
	}
	data, err := c.read(ctx, k.pathOf(obj))
	if err != nil {
		return err
	}
	return decode(data, obj)
}

// Delete implements API. The server deletes dependents in the background.
func (c *Client) Delete(ctx context.Context, obj Object) error {
	k, err := kindOfNamed(obj)
	if err != nil {
		return err
	}
	r := call{method: http.MethodDelete, path: k.pathOf(obj)}
	if k.Group == batchv1.GroupName { // by default, a Job leaves its pods behind
		r.query = url.Values{"propagationPolicy": {string(metav1.DeletePropagationBackground)}}
	} else if grace := obj.GetDeletionGracePeriodSeconds(); grace != nil && *grace == 0 {
		r.query = url.Values{"gracePeriodSeconds": {"0"}}
	}
	_, err = c.do(ctx, r)
	return err
}

// Evict implements API.
func (c *Client) Evict(ctx context.Context, pod *corev1.Pod) error {
	k, err := kindOfNamed(pod)
	if err != nil {
		return err
	}
	e := &policyv1.Eviction{
		TypeMeta:   metav1.TypeMeta{APIVersion: policyv1.SchemeGroupVersion.String(), Kind: "Eviction"},
		ObjectMeta: metav1.ObjectMeta{Namespace: pod.Namespace, Name: pod.Name},
	}
	if pod.UID != "" {
		e.DeleteOptions = &metav1.DeleteOptions{Preconditions: metav1.NewUIDPreconditions(string(pod.UID))}
	}
	_, err = c.do(ctx, call{method: http.MethodPost, path: k.pathOf(pod) + "/eviction", contentType: runtime.ContentTypeJSON, body: e})
	return err
}

// Put implements API.
func (c *Client) Put(ctx context.Context, obj Object) error {
	k, err := kindOfNamed(obj)
	if err != nil {
		return err
	}
	want, err := desired(k, obj)
	if err != nil {
		return err
	}
	return c.into(ctx, call{
		method: http.MethodPatch, path: k.pathOf(obj),
		query:       url.Values{"fieldManager": {manager}, "force": {"true"}},
		contentType: string(types.ApplyYAMLPatchType), body: want,
	}, obj)
}

// Create implements API.
func (c *Client) Create(ctx context.Context, obj Object) error {
	k, err := kindOfNamed(obj)
	if err != nil {
		return err
	}
	want, err := desired(k, obj)
	if err != nil {
		return err
	}
	return c.into(ctx, call{
		method: http.MethodPost, path: k.path(obj.GetNamespace(), ""),
		query: url.Values{"fieldManager": {manager}}, contentType: runtime.ContentTypeJSON, body: want,
	}, obj)
}

// Update implements API.
func (c *Client) Update(ctx context.Context, obj Object) error {
	k, err := kindOfNamed(obj)
	if err != nil {
		return err
	}
	if obj.GetResourceVersion() == "" {
		return noVersion(k, obj.GetName())
	}
	want, err := encode(k, obj)
	if err != nil {
		return err
	}
	version := obj.GetResourceVersion()
	err = c.into(ctx, call{
		method: http.MethodPut, path: k.pathOf(obj) + approvalOf(obj),
		query: url.Values{"fieldManager": {manager}}, contentType: runtime.ContentTypeJSON, body: want,
	}, obj)
	if _, isNode := obj.(*corev1.Node); isNode && apierrors.IsForbidden(err) && c.nodeHasChanged(ctx, obj.GetName(), version) {
		return apierrors.NewConflict(k.groupResource(), obj.GetName(), err)
	}
	return err
}

// nodeHasChanged reports whether a Node is known to have another resourceVersion. The admission plugin
// NodeRestriction runs before the server compares the versions. So if a controller has changed the
// taints meanwhile, a kubelet's stale update is forbidden, instead of being a conflict.
func (c *Client) nodeHasChanged(ctx context.Context, name, version string) bool {
	live := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
	err := c.Get(ctx, live)
	return err == nil && live.ResourceVersion != version
}

// noVersion is the error of an Update that would overwrite any version.
func noVersion(k kind, name string) error {
	return apierrors.NewConflict(k.groupResource(), name, errors.New("the object to write has no resourceVersion"))
}

// Raw implements API.
func (c *Client) Raw(ctx context.Context, path string) ([]byte, error) {
	u, err := url.Parse(path)
	if err != nil {
		return nil, err
	}
	return c.do(ctx, call{method: http.MethodGet, path: u.EscapedPath(), query: u.Query()})
}
