// Package download is the port to the release files of other projects: on their own
// servers, on a mirror, or in a directory. It writes no file.
package download

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
)

// Source is where release files come from. A file's name is its address without the scheme,
// such as "dl.k8s.io/release/stable-1.txt"; a mirror has it under that path.
type Source struct {
	mirror *url.URL // nil for the projects' own servers
	files  host.Files
	client *http.Client
}

// New returns the source for a mirror: an HTTP or HTTPS URL, an absolute directory of files, or
// "" for none. A nil transport is the network, through the proxy of the environment.
func New(mirror string, files host.Files, transport http.RoundTripper) (*Source, error) {
	s := &Source{files: files, client: &http.Client{Transport: transport, CheckRedirect: checkRedirect}}
	if mirror == "" {
		return s, nil
	}
	if dir := strings.TrimPrefix(mirror, "file://"); path.IsAbs(dir) {
		s.mirror = &url.URL{Path: dir}
		return s, nil
	}
	u, err := url.Parse(mirror)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		// The value is not shown: it may have a password.
		return nil, faults.CodeUsage.Fault("--mirror is neither an HTTP or HTTPS URL nor a directory", nil,
			"for example: --mirror https://mirror.example.com/releases, or --mirror /srv/releases")
	}
	s.mirror = u
	return s, nil
}

// Unencrypted reports whether files cross the network without TLS.
func (s *Source) Unencrypted() bool { return s.mirror != nil && s.mirror.Scheme == "http" }

func (s *Source) local() bool { return s.mirror != nil && s.mirror.Scheme == "" }

func (s *Source) url(name string) *url.URL {
	if s.mirror != nil {
		return s.mirror.JoinPath(name)
	}
	server, file, _ := strings.Cut(name, "/")
	return &url.URL{Scheme: "https", Host: server, Path: "/" + file}
}

// Address returns where a file is read from, without a password.
func (s *Source) Address(name string) string {
	if s.local() {
		return path.Join(s.mirror.Path, name)
	}
	return s.url(name).Redacted()
}

// Request is one file to download.
type Request struct {
	Name string
	// Limit is the largest size in bytes that is accepted.
	Limit int64
	// Progress, if set, is called about once a second. A total of 0 is not known.
	Progress func(done, total int64)
}

// Copy writes a file to w, and resumes a transfer that breaks. An error of w is returned as it
// is; all other failures are a *faults.Fault.
func (s *Source) Copy(ctx context.Context, w io.Writer, r Request) error {
	t := &transfer{Request: r, to: w, reported: time.Now()}
	fetch := s.fetch
	if s.local() {
		fetch = s.read
	}
	err := fetch(ctx, t)
	if err == nil {
		return nil
	}
	if own := cmp.Or(context.Cause(ctx), t.writeErr); own != nil {
		return own
	}
	return faults.CodeFailed.Fault("cannot download "+s.Address(r.Name), err, s.fixes(r.Name, err)...)
}

// Text returns a file of at most limit bytes.
func (s *Source) Text(ctx context.Context, name string, limit int64) (string, error) {
	var text strings.Builder
	err := s.Copy(ctx, &text, Request{Name: name, Limit: limit})
	return text.String(), err
}

func (s *Source) read(ctx context.Context, t *transfer) error {
	f, err := s.files.Open(ctx, s.Address(t.Name))
	if err != nil {
		return err
	}
	_, err = io.Copy(t, f)
	return errors.Join(err, f.Close())
}

// IsMissing reports whether an error of Copy says that the source lacks the file. A bucket that
// cannot be listed says so by refusing.
func IsMissing(err error) bool {
	status, _ := errors.AsType[statusError](err)
	return status == http.StatusNotFound || status == http.StatusForbidden || errors.Is(err, fs.ErrNotExist)
}

func (s *Source) fixes(name string, err error) []string {
	status, _ := errors.AsType[statusError](err)
	missing := status == http.StatusNotFound || errors.Is(err, fs.ErrNotExist)
	switch {
	case missing && s.mirror == nil:
		return []string{"check that this version is released: --kubernetes-version"}
	case missing:
		return []string{"copy https://" + name + " to that place", "list all files of a mirror: hactl node prepare --print-urls"}
	case errors.Is(err, errTooLarge), s.local():
		return []string{"check that it is a readable copy of https://" + name}
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		return []string{
			"if a mirror wants a login: export HACTL_MIRROR=https://USER:PASSWORD@HOST/PATH",
			"if a proxy or firewall refuses the address, allow it there",
		}
	case untrusted(err):
		return []string{"add the CA of the server or proxy to this machine's trusted certificates, and check the clock"}
	}
	return []string{
		"run the same command again",
		"behind a proxy: sudo env HTTPS_PROXY=http://HOST:PORT hactl …",
		"without Internet access: --mirror URL or --mirror DIRECTORY",
	}
}

// errTooLarge reports a file beyond the limit of its request.
var errTooLarge = errors.New("the file is too large")

// transfer counts what has arrived of one file, over all attempts.
type transfer struct {
	Request
	to          io.Writer
	done, total int64
	reported    time.Time
	writeErr    error
}

func (t *transfer) Write(p []byte) (n int, _ error) {
	if max(t.total, t.done+int64(len(p))) > t.Limit {
		return 0, fmt.Errorf("%w: the limit is %d bytes", errTooLarge, t.Limit)
	}
	n, t.writeErr = t.to.Write(p)
	t.done += int64(n)
	if t.Progress != nil && time.Since(t.reported) >= time.Second {
		t.Progress(t.done, t.total)
		t.reported = time.Now()
	}
	return n, t.writeErr
}
