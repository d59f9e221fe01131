package kube

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"strings"
	"time"
)

// A kubelet may replace its client certificate at any time: it removes a link and puts a new
// one in its place. client-go reads that file twice, so it can find no file, or the old
// certificate and the new key (client-go v0.37, transport/transport.go).
const (
	// relinkPause is the time for the new link to appear.
	relinkPause = 50 * time.Millisecond
	// reloadPause outlasts the second for which client-go keeps what it has read.
	reloadPause = 1100 * time.Millisecond
)

// keyPairError reports that the files of a client certificate and its key cannot be used.
type keyPairError struct {
	file string
	err  error
}

func (e *keyPairError) Error() string {
	return "use the client certificate " + e.file + ": " + e.err.Error()
}

func (e *keyPairError) Unwrap() error { return e.err }

// Fix returns how to find the file that is wrong.
func (e *keyPairError) Fix() []string {
	return []string{
		"check that the certificate and the key that the kubeconfig names exist and belong together",
		"to check all certificates of this node: hactl certs check-expiration --local",
	}
}

// send is sendOnce, repeated once if the client certificate may have been replaced while it was
// read. That fails before the request leaves, so a write is never sent twice.
func (c *Client) send(ctx context.Context, r call) (*http.Response, error) {
	conn, err := c.connect(ctx)
	var none *KubeconfigError
	if errors.Is(err, fs.ErrNotExist) && !errors.As(err, &none) && sleep(ctx, relinkPause) {
		conn, err = c.connect(ctx)
	}
	if err != nil {
		return nil, err
	}
	resp, err := conn.sendOnce(ctx, r)
	if conn.unpaired(err) && sleep(ctx, reloadPause) {
		resp, err = conn.sendOnce(ctx, r)
	}
	if conn.unpaired(err) {
		return nil, &keyPairError{file: conn.certFile, err: err}
	}
	return resp, err
}

// unpaired reports whether err means that the files gave no certificate with its key.
// crypto/tls has no type for that.
func (c *connection) unpaired(err error) bool {
	return err != nil && c.certFile != "" &&
		(errors.Is(err, fs.ErrNotExist) || strings.Contains(err.Error(), "tls: private key"))
}

// sleep reports whether d passed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
