package snapshot

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/node/recreate"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

const (
	// decoderURL is in the decoder's own network namespace.
	decoderURL = "https://127.0.0.1:6443"
	// decoderLimit is how long its API server may take to start, and to answer a request.
	decoderLimit = 2 * time.Minute
	// decoderMiB is its memory, about 300 MiB, with room above the kubelet's default threshold for evictions.
	decoderMiB = 512
)

// decoder reads the objects that this program's types do not cover, with a second copy of the machine's API server.
// That copy has no network, none of the cluster's keys, and a datastore with only those objects.
type decoder struct {
	program string
	// flags choose the same API versions as the real server has.
	flags []string
	token string
}

// newDecoder returns an error unless the server, which may be nil, knows all fields of the saved version of Kubernetes.
func newDecoder(server *corev1.Pod, program, saved string) (*decoder, error) {
	if server == nil || program == "" {
		return nil, errors.New("this machine runs no API server that could decode them")
	}
	tag := roster.Tag(server.Spec.Containers[0].Image)
	if needed, err := version.ParseGeneric(saved); err == nil {
		own, err := version.ParseGeneric(tag)
		if err != nil || own.LessThan(version.MajorMinor(needed.Major(), needed.Minor())) {
			return nil, fmt.Errorf("the snapshot is of Kubernetes %s, and this machine's API server is %s", saved, tag)
		}
	}
	d := &decoder{program: program, token: rand.Text()}
	for _, name := range []string{"feature-gates", "runtime-config", "emulated-version"} {
		if value, _ := staticpod.Flag(server, name); value != "" {
			d.flags = append(d.flags, "--"+name+"="+value)
		}
	}
	return d, nil
}

// convert is recreate.Source.Convert.
func (d *decoder) convert(ctx context.Context, list []*recreate.Encoded) (err error) {
	workflow.Report(ctx, fmt.Sprintf("decoding %d objects with an isolated API server", len(list)))
	if err := removeLeft(time.Now()); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(database.ScratchDir, rehearsalPrefix+"*")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := d.writeCredentials(dir); err != nil {
		return err
	}
	stop, err := serveObjects(filepath.Join(dir, rehearsalSocket), list)
	if err != nil {
		return err
	}
	defer stop()
	// An API server that cannot store its own objects ends after a minute. The next one goes on from there.
	for len(list) > 0 {
		done, err := d.run(ctx, dir, list)
		if done == 0 {
			return err
		}
		list = list[done:]
	}
	return errors.New("this machine's API server cannot decode them either")
}

func (d *decoder) writeCredentials(dir string) error {
	key, err := certs.NewKey(certs.ECDSAP256)
	if err != nil {
		return err
	}
	encoded, err := certs.EncodeKey(key)
	if err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(filepath.Join(dir, "sa.key"), encoded, 0o600),
		os.WriteFile(filepath.Join(dir, "tokens"), []byte(d.token+",hactl,hactl,system:masters\n"), 0o600))
}

// run starts an API server, and returns for how many objects it has answered.
func (d *decoder) run(ctx context.Context, dir string, list []*recreate.Encoded) (done int, err error) {
	server, err := startEnclosed(ctx, dir, d.program, append([]string{
		"kube-apiserver", "--etcd-servers=unix://" + rehearsalSocket, "--watch-cache=false", "--etcd-compaction-interval=0",
		"--bind-address=127.0.0.1", "--secure-port=6443", "--advertise-address=192.0.2.1", "--endpoint-reconciler-type=none",
		"--cert-dir=.", "--token-auth-file=tokens", "--service-cluster-ip-range=10.96.0.0/24", "--enable-priority-and-fairness=false",
		"--service-account-issuer=hactl", "--service-account-key-file=sa.key", "--service-account-signing-key-file=sa.key",
	}, d.flags...))
	if err != nil {
		return 0, fmt.Errorf("start an isolated API server: %w", err)
	}
	defer server.stop()
	// Nothing else can listen in its network namespace.
	transport := &http.Transport{DialContext: server.dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	defer transport.CloseIdleConnections()
	c := decoderClient{Client: http.Client{Transport: transport, Timeout: decoderLimit}, token: d.token}
	err = wait.For(server.running, decoderLimit, wait.Condition{What: "an isolated API server answers", Check: c.answers})
	for err == nil && done < len(list) {
		if err = c.read(server.running, list[done]); err == nil {
			done++
		}
	}
	if server.running.Err() != nil {
		err = context.Cause(server.running)
	}
	return done, err
}

type decoderClient struct {
	http.Client
	token string
}

func (c decoderClient) answers(ctx context.Context) (met bool, status string, _ error) {
	body, _ := c.get(ctx, "/api/v1", runtime.ContentTypeJSON) // until it listens, each request fails
	return body != nil, "", nil
}

// read fills in an object from the first version that serves it, if there is one.
func (c decoderClient) read(ctx context.Context, e *recreate.Encoded) error {
	bases, err := c.versions(ctx, e)
	if err != nil {
		return err
	}
	for _, base := range bases {
		if e.Namespace != "" {
			base = path.Join(base, "namespaces", url.PathEscape(e.Namespace))
		}
		object := path.Join(base, url.PathEscape(e.Resource()), url.PathEscape(e.Name))
		e.JSON, err = c.get(ctx, object, runtime.ContentTypeJSON)
		if err == nil && e.Version != "" {
			e.Protobuf, err = c.get(ctx, object, runtime.ContentTypeProtobuf)
		}
		if err != nil || e.JSON != nil {
			return err
		}
	}
	return nil
}

// versions returns the paths of the versions in which an object may be read, the preferred one first.
func (c decoderClient) versions(ctx context.Context, e *recreate.Encoded) (bases []string, _ error) {
	if e.Group == "" {
		return []string{"/api/v1"}, nil
	}
	base := "/apis/" + url.PathEscape(e.Group)
	if e.Version != "" {
		return []string{base + "/" + e.Version}, nil
	}
	body, err := c.get(ctx, base, runtime.ContentTypeJSON)
	var group metav1.APIGroup
	if err != nil || json.Unmarshal(body, &group) != nil {
		return nil, err
	}
	for _, v := range group.Versions {
		bases = append(bases, "/apis/"+v.GroupVersion)
	}
	return bases, nil
}

// get returns nil if the server refuses. Its message is dropped, because it may quote a Secret.
func (c decoderClient) get(ctx context.Context, path, mediaType string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, decoderURL+path, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+c.token)
	request.Header.Set("Accept", mediaType)
	response, err := c.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		return nil, err
	}
	return body, nil
}
