package autorenew

import (
	"context"
	"crypto/x509"
	"errors"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/workflow"
)

// IsPast reports whether a certificate is due for renewal.
func IsPast(c *x509.Certificate, now time.Time) bool {
	return float64(now.Sub(c.NotBefore)) >= Past*float64(c.NotAfter.Sub(c.NotBefore))
}

// renewLoopback restarts an API server whose loopback certificate is past its time. A restart that would cause
// an outage is left to the user, whom status tells.
func renewLoopback(ctx context.Context, r *Run) error {
	server := staticpods.ServerURL(ctx, r.Host)
	if server == "" || r.RestartServer == nil {
		return nil
	}
	cert, err := apiprobe.Loopback(ctx, r.Dial, strings.TrimPrefix(server, "https://"))
	if err != nil || !IsPast(cert, r.Now()) { // a server that does not answer gets a new one when it starts
		return nil
	}
	err = r.RestartServer(ctx)
	if fault, is := errors.AsType[*faults.Fault](err); is && fault.Code() == faults.CodeUnsafe {
		workflow.Warn(ctx, "the API server must restart before its loopback certificate expires on "+
			cert.NotAfter.UTC().Format(time.DateOnly)+", but "+fault.What)
		return nil
	}
	if err == nil {
		r.Record.Renewed = append(r.Record.Renewed, "apiserver-loopback")
	}
	return err
}
