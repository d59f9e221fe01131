package kube

import (
	"context"
	"io"
	"net/http"
	"net/url"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"
)

// OpenExec opens the stream of kubectl exec to a container and closes it, before a command starts.
// The answer comes from the container runtime, through the API server and the kubelet.
func (c *Client) OpenExec(ctx context.Context, pod *corev1.Pod, container string) error {
	k, err := kindOfNamed(pod)
	if err != nil {
		return err
	}
	conn, err := c.connect(ctx)
	if err != nil {
		return err
	}
	config := rest.CopyConfig(conn.config)
	config.NextProtos = []string{"http/1.1"} // HTTP/2 has no upgrades
	client, err := rest.HTTPClientFor(config)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	r := call{method: http.MethodPost, path: k.pathOf(pod) + "/exec"}
	to := conn.base.JoinPath(r.path)
	to.RawQuery = url.Values{"container": {container}, "command": {"true"}, "stdout": {"true"}}.Encode()
	req, err := http.NewRequestWithContext(ctx, r.method, to.String(), nil)
	if err != nil {
		return err
	}
	// An API server accepts a WebSocket by itself, before it has asked the kubelet.
	req.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"SPDY/3.1"}, "X-Stream-Protocol-Version": {"v4.channel.k8s.io"}}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusSwitchingProtocols {
		return nil
	}
	body, _ := io.ReadAll(io.LimitReader(resp.Body, sizeLimit)) // the status alone says enough
	resp.StatusCode = max(resp.StatusCode, http.StatusMultipleChoices)
	return statusError(resp, r, body)
}
