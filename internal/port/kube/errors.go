package kube

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net"
	"strings"
	"syscall"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	utilnet "k8s.io/apimachinery/pkg/util/net"
)

// KubeconfigError reports that none of the kubeconfig files exists.
type KubeconfigError struct {
	Paths []string
}

func (e *KubeconfigError) Error() string {
	return "no kubeconfig found at " + strings.Join(e.Paths, " or ")
}

// Unwrap returns fs.ErrNotExist.
func (e *KubeconfigError) Unwrap() error { return fs.ErrNotExist }

// Fix returns where to get a kubeconfig.
func (e *KubeconfigError) Fix() []string {
	return []string{"run this on a control-plane node, or name a kubeconfig: --kubeconfig FILE"}
}

// UnusableError reports a kubeconfig that cannot be used, for instance because a full disk cut it
// short.
type UnusableError struct {
	Path string
	Err  error
}

func (e *UnusableError) Error() string { return "read kubeconfig " + e.Path + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *UnusableError) Unwrap() error { return e.Err }

// Fix returns where to get another kubeconfig.
func (e *UnusableError) Fix() []string {
	return []string{
		"name another kubeconfig: --kubeconfig FILE",
		"or make an administrator's again, on a control-plane node: move the file away, then hactl init phase kubeconfig admin",
	}
}

// ProgramError reports a kubeconfig whose credentials come from a program, in a
// run that must not start one.
type ProgramError struct {
	Command string
}

func (e *ProgramError) Error() string {
	return "the kubeconfig gets its credentials from the program " + e.Command + ", and a dry run does not run it"
}

// Fix returns how to do without the program.
func (e *ProgramError) Fix() []string {
	return []string{"use a kubeconfig that holds a token or a client certificate, or run without --dry-run, which runs the program"}
}

// Unreachable reports whether err means that no API server answered: connection
// refused, reset or lost, a timeout, no route, an unknown host name. A later
// attempt may succeed. An untrusted certificate and an error status count as
// answers.
func Unreachable(err error) bool {
	if err == nil || errors.Is(err, context.Canceled) {
		return false
	}
	for _, e := range []error{
		context.DeadlineExceeded, io.EOF, io.ErrUnexpectedEOF,
		syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.ECONNABORTED, syscall.EPIPE,
		syscall.ETIMEDOUT, syscall.EHOSTUNREACH, syscall.ENETUNREACH, syscall.EHOSTDOWN,
	} {
		if errors.Is(err, e) {
			return true
		}
	}
	var timeout net.Error
	var dns *net.DNSError
	return errors.As(err, &timeout) && timeout.Timeout() || errors.As(err, &dns) ||
		utilnet.IsProbableEOF(err) || strings.Contains(err.Error(), "http2: client conn") // lost, closed or force closed
}

// Temporary reports whether the same request may soon succeed: no API server answered, or one
// that is busy, starting, or without a leader of etcd.
func Temporary(err error) bool {
	return Unreachable(err) || apierrors.IsTooManyRequests(err) || apierrors.IsServerTimeout(err) || apierrors.IsTimeout(err) ||
		apierrors.IsServiceUnavailable(err) || apierrors.IsInternalError(err)
}

// lost reports whether err means that a connection was made, and closed before the
// answer was complete.
func lost(err error) bool {
	return errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, io.EOF) ||
		errors.Is(err, io.ErrUnexpectedEOF) || utilnet.IsHTTP2ConnectionLost(err)
}

// noCluster reports whether err means that there is not a cluster yet.
func noCluster(err error) bool {
	var none *KubeconfigError
	return errors.As(err, &none) || Unreachable(err)
}
