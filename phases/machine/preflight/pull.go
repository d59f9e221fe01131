package preflight

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/addons/netpolicy"
	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/workflow"
)

// pullCause is why a pull failed.
type pullCause int

const (
	transient pullCause = iota
	unreachable
	throttled
	forbidden
	needsLogin
	untrusted
	noSuchImage
	diskFull
	redirected
)

// firstPause is the wait before the second attempt to pull. It doubles up to longestPause.
const firstPause, longestPause = 500 * time.Millisecond, 20 * time.Second

// causeOf goes by the text of the error, because the CRI has no codes for these causes.
func causeOf(err error) pullCause {
	text := strings.ToLower(err.Error())
	has := func(words ...string) bool {
		return slices.ContainsFunc(words, func(w string) bool { return strings.Contains(text, w) })
	}
	switch {
	case has("no space left"):
		return diskFull
	case has("destination policy:"): // before "dial tcp", which such an error may quote
		return redirected
	case has("x509:", "http response to https"):
		return untrusted
	case has("429 too many", "toomanyrequests", "too many requests"):
		return throttled
	case has("timeout", "timed out", "deadline", "dial tcp", "proxyconnect", "proxy authentication"):
		return unreachable
	case has("403 forbidden"):
		return forbidden
	case has("unauthorized", "access denied", "authorization failed", "authentication required", "no basic auth"):
		return needsLogin
	case has("not found", "manifest unknown"):
		return noSuchImage
	}
	return transient
}

// attempts returns how often a pull is worth trying.
func (c pullCause) attempts() int {
	switch c {
	case transient:
		return 5 // like kubeadm
	case throttled:
		return 12 // over two minutes: the runtime does not pass Retry-After on
	case unreachable:
		return 2 // each may take half a minute
	}
	return 1
}

// pull retries as the cause of a failure deserves. Once a registry has throttled it, it goes on only while it has
// the turn, a channel with room for one that all pulls of a run share.
func (t *Task) pull(ctx context.Context, image string, turn chan struct{}) error {
	hasTurn := false
	defer func() {
		if hasTurn {
			<-turn
		}
	}()
	for attempt, pause := 1, firstPause; ; attempt, pause = attempt+1, min(2*pause, longestPause) {
		err := t.Runtime.PullImage(ctx, image)
		if err == nil || ctx.Err() != nil {
			return err
		}
		if attempt >= causeOf(err).attempts() {
			return offerToGoWithout(image, pullFault(image, err))
		}
		workflow.Report(ctx, "retrying "+image+": "+textfile.Foreign(err.Error()))
		if causeOf(err) == throttled && !hasTurn {
			turn <- struct{}{} // its holder ends with ctx
			hasTurn = true
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(pause):
		}
	}
}

// offerToGoWithout adds a fix for the one image that a cluster can do without.
func offerToGoWithout(image string, err error) error {
	if fault, is := errors.AsType[*faults.Fault](err); is && podparts.Policies.Runs(image) {
		fault.Fixes = fault.Fixes.And(netpolicy.GoOnWithout)
	}
	return err
}

func pullFault(image string, err error) error {
	const (
		mirror = "use another registry that has the images: --image-repository"
		load   = "or load the image from a file: ctr -n k8s.io images import FILE"
	)
	what, registry := "the image "+image+" cannot be pulled", registryOf(image)
	reach := "see whether this machine reaches the registry: curl -sSI https://" + registry + "/v2/"
	var socket *cri.SocketError
	if errors.As(err, &socket) {
		return fault(what, err, socket.Fix()...)
	}
	switch causeOf(err) {
	case unreachable:
		return fault(what+": the registry "+registry+" does not answer", err, reach,
			"behind a proxy, set HTTPS_PROXY and NO_PROXY in the runtime's own unit, and restart it: systemctl edit containerd",
			mirror, load)
	case throttled:
		return fault(what+": the registry "+registry+" limits the requests of this address", err, "try again later", mirror, load)
	case forbidden:
		return fault(what+": the registry "+registry+" refuses this machine", err,
			"public registries block some addresses; use a mirror: --registry-mirror, or software.registryMirror in the cluster's file",
			"for a private one, add the credentials to the container runtime's configuration", load)
	case needsLogin:
		return fault(what+": the registry "+registry+" requires a login", err,
			"add the credentials to the container runtime's configuration",
			"or pull the image first, which asks for the password: crictl pull --username USER "+image,
			"if it should be public, check its name: --image-repository")
	case untrusted:
		return fault(what+": the runtime does not trust the registry "+registry, err,
			"configure its CA, or plain HTTP; for containerd in /etc/containerd/certs.d/"+registry+"/hosts.toml", load)
	case noSuchImage:
		return fault(what, err, "check the version: --kubernetes-version", mirror, load)
	case redirected: // containerd v2.3.9, docs/destination-policy.md
		return fault(what+": containerd does not follow the registry "+registry+" to HTTP, or to a non-public address of another kind", err,
			"let the registry redirect only to HTTPS, at a public address or one like its own",
			"or set enforce_destination_policy = false for containerd's plugin io.containerd.transfer.v1.local", mirror, load)
	case diskFull:
		return fault(what+": the disk is full", err, "free space where the runtime keeps its images: crictl imagefsinfo")
	}
	return fault(what, err, reach, mirror, load)
}

func registryOf(image string) string {
	first, _, found := strings.Cut(image, "/")
	if found && (strings.ContainsAny(first, ".:") || first == "localhost") {
		return first
	}
	return "registry-1.docker.io"
}

func sameRegistry(images []string) bool {
	return !slices.ContainsFunc(images, func(image string) bool { return registryOf(image) != registryOf(images[0]) })
}

// warnOfSandboxImage warns if the runtime needs a pause image that is neither on the
// machine nor about to be pulled. Without its registry, no pod could start.
func (t *Task) warnOfSandboxImage(ctx context.Context) {
	own := slices.IndexFunc(t.Images, func(image string) bool { return strings.Contains(image, "/pause:") })
	if own < 0 {
		return
	}
	status, err := t.Runtime.Status(ctx)
	if err != nil || status.SandboxImage == "" || status.SandboxImage == t.Images[own] {
		return
	}
	if found, err := t.Runtime.ImageExists(ctx, status.SandboxImage); err == nil && !found {
		workflow.Warn(ctx, fmt.Sprintf("no pod starts until the container runtime has pulled its sandbox image %q; "+
			"if it cannot, configure it to use %s", status.SandboxImage, t.Images[own]))
	}
}
