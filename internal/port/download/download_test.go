package download

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
)

const content = "0123456789abcdefghij"

// server answers requests in memory, so that pauses pass in simulated time.
type server func(*http.Request) (*http.Response, error)

func (s server) RoundTrip(r *http.Request) (*http.Response, error) { return s(r) }

func whole(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	http.ServeContent(w, r, "", time.Time{}, strings.NewReader(content))
	return w.Result(), nil
}

func status(code int) server {
	return func(*http.Request) (*http.Response, error) {
		return &http.Response{StatusCode: code, Body: http.NoBody, Header: http.Header{"Location": {"http://mirror.test/"}}}, nil
	}
}

// throttled refuses, and names a pause.
func throttled(seconds string) server {
	return func(*http.Request) (*http.Response, error) {
		return &http.Response{StatusCode: http.StatusTooManyRequests, Body: http.NoBody, Header: http.Header{"Retry-After": {seconds}}}, nil
	}
}

// cut breaks each answer after three bytes.
func cut(r *http.Request) (*http.Response, error) {
	response, err := whole(r)
	if response.ContentLength > 3 {
		response.Body = io.NopCloser(io.MultiReader(io.LimitReader(response.Body, 3), iotest.ErrReader(io.ErrUnexpectedEOF)))
	}
	return response, err
}

func withoutRanges(next server) server {
	return func(r *http.Request) (*http.Response, error) {
		r.Header.Del("Range")
		return next(r)
	}
}

func silent(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, context.Cause(r.Context())
}

func TestCopy(t *testing.T) {
	cases := map[string]struct {
		answers  []server // the last one repeats
		requests int
		want     error
		fix      string
	}{
		"Whole":           {answers: []server{whole}, requests: 1},
		"Resumed":         {answers: []server{cut}, requests: 7},
		"RangeIgnored":    {answers: []server{cut, withoutRanges(whole)}, requests: 2},
		"Busy":            {answers: []server{status(503), status(429), silent, whole}, requests: 4},
		"RetryAfter":      {answers: []server{throttled("40"), throttled("40"), throttled("40"), throttled("40"), throttled("40"), whole}, requests: 6},
		"RetryTomorrow":   {[]server{throttled("86400")}, 1, statusError(429), ""},
		"AlwaysThrottled": {[]server{status(429)}, 21, statusError(429), ""},
		"AlwaysCut":       {[]server{withoutRanges(cut)}, attempts, io.ErrUnexpectedEOF, "again"},
		"Silent":          {[]server{silent}, attempts, errSilent, "HTTPS_PROXY"},
		"Missing":         {[]server{status(404)}, 1, statusError(404), "copy https://example.test/file"},
		"Login":           {[]server{status(401)}, 1, statusError(401), "USER:PASSWORD"},
		"Downgrade":       {[]server{status(302)}, 1, errDowngrade, "--mirror"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				requests := 0
				s, err := New("https://user:hunter2@mirror.test/base/", nil, server(func(r *http.Request) (*http.Response, error) {
					if _, password, _ := r.BasicAuth(); password != "hunter2" || r.URL.Path != "/base/example.test/file" {
						t.Errorf("request for %s with password %q", r.URL.Path, password)
					}
					requests++
					return c.answers[min(requests, len(c.answers))-1](r)
				}))
				if err != nil {
					t.Fatal(err)
				}
				got, err := s.Text(t.Context(), "example.test/file", 100)
				if !errors.Is(err, c.want) || requests != c.requests || err == nil && got != content {
					t.Fatalf("got %q, %v after %d requests; want %v after %d", got, err, requests, c.want, c.requests)
				}
				if err == nil {
					return
				}
				fault, _ := errors.AsType[*faults.Fault](err)
				if text := fault.Error() + strings.Join(fault.Fixes.Texts(), "\n"); !strings.Contains(text, c.fix) ||
					strings.Contains(text, "hunter2") {
					t.Errorf("want %q and no password in:\n%s", c.fix, text)
				}
			})
		})
	}
}

func TestLimit(t *testing.T) {
	files := host.NewMemory()
	if err := files.WriteFile(t.Context(), "/my files/example.test/file", []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, mirror := range []string{"", "/my files", "file:///my files"} {
		s, err := New(mirror, files, server(whole))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := s.Text(t.Context(), "example.test/file", int64(len(content))); got != content || err != nil {
			t.Errorf("mirror %q, at the limit: %q, %v", mirror, got, err)
		}
		if _, err := s.Text(t.Context(), "example.test/file", int64(len(content)-1)); !errors.Is(err, errTooLarge) {
			t.Errorf("mirror %q, beyond the limit: %v", mirror, err)
		}
		if _, err := s.Text(t.Context(), "example.test/other", 1); mirror != "" && !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("mirror %q, missing file: %v", mirror, err)
		}
	}
}

func TestProxy(t *testing.T) {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.RequestURI) }))
	defer proxy.Close()
	through := &url.URL{Scheme: "http", Host: proxy.Listener.Addr().String()}
	s, err := New("http://mirror.test", nil, &http.Transport{Proxy: http.ProxyURL(through)})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := s.Text(t.Context(), "example.test/file", 100); got != "http://mirror.test/example.test/file" || err != nil {
		t.Errorf("the proxy was asked for %q: %v", got, err)
	}
}

func TestBadMirror(t *testing.T) {
	for _, mirror := range []string{"ftp://mirror.test", "https://", "https://user:hunter2@mirror.test:port"} {
		if _, err := New(mirror, nil, nil); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", mirror, err)
		}
	}
}
