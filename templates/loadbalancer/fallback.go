package loadbalancer

import (
	"bytes"

	"github.com/hactl/hactl/templates/form"
)

// fallback returns the frontend's rule and the backend for the time when no API server passes the
// quick check. Both are empty for CheckTCP, which a busy server passes anyway.
func (h HAProxy) fallback() (rule, backend string, err error) {
	if h.WithoutFallback || h.Check == CheckTCP {
		return "", "", nil
	}
	// With a colon in their names, Servers does not count them twice, also in earlier versions.
	backend, err = form.File(files, "fallback.cfg", form.Values{"Servers": lines(h.Servers, "server slow:%[1]s %[2]s check")})
	return "use_backend k8s-api-slow if { nbsrv(k8s-api-backend) eq 0 }", backend, err
}

// HasFallback reports whether a haproxy.cfg has the backend for overloaded API servers.
func HasFallback(file []byte) bool { return bytes.Contains(file, []byte("\nbackend k8s-api-slow\n")) }
