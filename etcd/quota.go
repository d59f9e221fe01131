package etcd

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
)

// metricsLimit is how many bytes of a member's metrics are read.
const metricsLimit = 4 << 20

// withQuota completes the status of a member that does not report its quota, as those before
// etcd 3.6 do. kine, which has no cluster ID, has no quota either.
func (c *Client) withQuota(ctx context.Context, a answer) answer {
	if a.status != nil && a.status.DbSizeQuota == 0 && a.status.Header.ClusterId != 0 {
		a.member.quotaRead.Do(func() { a.member.quota = c.readQuota(ctx, a.url) })
		a.status.DbSizeQuota = a.member.quota
	}
	return a
}

// readQuota returns the quota in a member's metrics, zero if it cannot be read.
func (c *Client) readQuota(ctx context.Context, url string) int64 {
	ctx, cancel := context.WithTimeout(ctx, servesLimit) // the other members are asked after this one
	defer cancel()
	metrics, _ := c.metrics(ctx, url)
	for line := range strings.Lines(metrics) {
		if value, ok := strings.CutPrefix(line, "etcd_server_quota_backend_bytes "); ok {
			quota, _ := strconv.ParseFloat(strings.TrimSpace(value), 64)
			return int64(quota)
		}
	}
	return 0
}

// metrics returns the metrics of the member behind a client URL.
func (c *Client) metrics(ctx context.Context, url string) (string, error) {
	if c.tls != nil && !strings.HasPrefix(url, "https://") {
		return "", errors.New(url + " would be asked without TLS")
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/metrics", nil)
	if err != nil {
		return "", err
	}
	resp, err := (&http.Transport{TLSClientConfig: c.tls, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, metricsLimit))
	return string(text), err
}
