package download

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"strconv"
	"time"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// attempts is how many requests in a row may fail without adding a byte.
	attempts = 4
	// firstPause comes before the second attempt, and doubles for each further one.
	firstPause = time.Second
	// throttleLimit is how long a server may keep a download waiting with 429 or Retry-After, without a byte between.
	throttleLimit = 5 * time.Minute
	// throttlePause is the wait after a 429 that names none.
	throttlePause = 15 * time.Second
	silenceLimit  = 30 * time.Second
	maxRedirects  = 10
)

var (
	errSilent    = fmt.Errorf("the server sent nothing for %s", silenceLimit)
	errDowngrade = errors.New("the server redirects from HTTPS to HTTP")
)

// statusError is the status code of an answer without the file.
type statusError int

func (e statusError) Error() string {
	return fmt.Sprintf("the server answers %d %s", int(e), http.StatusText(int(e)))
}

// throttledError is an answer that asks for a pause.
type throttledError struct {
	statusError
	pause time.Duration
}

func (e throttledError) Unwrap() error { return e.statusError }

// errorOf returns that of an answer without the file. Retry-After has seconds or a date (RFC 9110, 10.2.3).
func errorOf(response *http.Response) error {
	status, after := statusError(response.StatusCode), response.Header.Get("Retry-After")
	if !temporary(status) {
		return status
	}
	if seconds, err := strconv.ParseUint(after, 10, 31); err == nil {
		return throttledError{status, max(time.Duration(seconds)*time.Second, firstPause)}
	}
	if date, err := http.ParseTime(after); err == nil {
		return throttledError{status, max(time.Until(date), firstPause)}
	}
	if status == http.StatusTooManyRequests {
		return throttledError{status, throttlePause}
	}
	return status
}

func checkRedirect(next *http.Request, via []*http.Request) error {
	switch {
	case via[0].URL.Scheme == "https" && next.URL.Scheme != "https":
		return errDowngrade
	case len(via) >= maxRedirects:
		return fmt.Errorf("more than %d redirects", maxRedirects)
	}
	return nil
}

func untrusted(err error) bool {
	_, is := errors.AsType[*tls.CertificateVerificationError](err)
	return is
}

func temporary(err error) bool {
	if status, is := errors.AsType[statusError](err); is {
		return status >= http.StatusInternalServerError || status == http.StatusTooManyRequests || status == http.StatusRequestTimeout
	}
	return !untrusted(err) && !errors.Is(err, errTooLarge) && !errors.Is(err, errDowngrade)
}

// fetch repeats a request for as long as that gets the transfer further.
func (s *Source) fetch(ctx context.Context, t *transfer) error {
	var throttledFor time.Duration
	for failed := 1; ; failed++ {
		before := t.done
		err := s.attempt(ctx, t)
		if t.done > before {
			failed, throttledFor = 1, 0
		}
		pause, isOver := firstPause<<(failed-1), failed == attempts
		if throttled, is := errors.AsType[throttledError](err); is {
			throttledFor += throttled.pause
			pause, isOver = throttled.pause, throttledFor > throttleLimit
			failed--
		}
		if err == nil || ctx.Err() != nil || t.writeErr != nil || !temporary(err) || isOver {
			return err
		}
		workflow.Report(ctx, fmt.Sprintf("%s: %s; trying again in %s", path.Base(t.Name), textfile.Foreign(err.Error()), pause.Round(time.Second)))
		select {
		case <-ctx.Done():
			return err
		case <-time.After(pause):
		}
	}
}

// attempt requests the part of the file that has not arrived yet.
func (s *Source) attempt(ctx context.Context, t *transfer) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(silenceLimit, func() { cancel(errSilent) })
	defer silence.Stop()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url(t.Name).String(), nil)
	if err != nil {
		return err
	}
	// Otherwise Go would unpack an archive that a server labels as gzip-encoded.
	request.Header.Set("Accept-Encoding", "identity")
	if t.done > 0 {
		request.Header.Set("Range", fmt.Sprintf("bytes=%d-", t.done))
	}
	response, err := s.client.Do(request)
	if failed, is := errors.AsType[*url.Error](err); is {
		return failed.Err // after a redirect, the URL may have a token
	}
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body := watchedBody{response.Body, silence}
	switch response.StatusCode {
	case http.StatusOK: // also from a server that ignores ranges
		t.total = max(response.ContentLength, 0)
		_, err = io.CopyN(io.Discard, body, t.done)
	case http.StatusPartialContent:
	default:
		return errorOf(response)
	}
	if err == nil {
		_, err = io.Copy(t, body)
	}
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) {
		return fmt.Errorf("the download was cut off after %d bytes: %w", t.done, io.ErrUnexpectedEOF)
	}
	return err
}

// watchedBody restarts a timer with each read.
type watchedBody struct {
	body    io.Reader
	silence *time.Timer
}

func (b watchedBody) Read(p []byte) (int, error) {
	b.silence.Reset(silenceLimit)
	return b.body.Read(p)
}
