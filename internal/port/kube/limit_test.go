package kube

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"
)

func clientOf(t *testing.T, answer http.HandlerFunc) *Client {
	s := httptest.NewServer(answer)
	t.Cleanup(s.Close)
	return NewClient(func(context.Context) (*rest.Config, error) { return &rest.Config{Host: s.URL}, nil })
}

// endless writes until the client goes, and counts what it could write.
func endless(w http.ResponseWriter, r *http.Request, sent *atomic.Int64) {
	_, _ = io.WriteString(w, `{"type":"ADDED","object":"`)
	chunk := []byte(strings.Repeat("x", 1<<16))
	for r.Context().Err() == nil && sent.Load() < 1<<30 {
		n, err := w.Write(chunk)
		sent.Add(int64(n))
		if err != nil {
			return
		}
	}
}

// TestAnswerLimit: no server makes the client keep more than the limit.
func TestAnswerLimit(t *testing.T) {
	var sent atomic.Int64
	c := clientOf(t, func(w http.ResponseWriter, r *http.Request) { endless(w, r, &sent) })
	if _, err := c.Raw(t.Context(), "/readyz"); !errors.Is(err, errTooLarge) {
		t.Errorf("an endless answer gives %v, want %v", err, errTooLarge)
	}
	if n := sent.Load(); n > 4*sizeLimit {
		t.Errorf("%d bytes were read", n)
	}
}

// TestWatchLimit: the same for one event of a watch, which is then connected again.
func TestWatchLimit(t *testing.T) {
	var sent atomic.Int64
	var connected atomic.Int32
	c := clientOf(t, func(w http.ResponseWriter, r *http.Request) {
		if connected.Add(1) == 1 {
			endless(w, r, &sent)
			return
		}
		for i := range 20 { // many events may have more than the limit together
			_, _ = fmt.Fprintf(w, `{"type":"ADDED","object":"%s"}`, strings.Repeat("x", 1<<20))
			if i == 19 {
				sent.Store(-1)
			}
		}
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	})
	ctx, cancel := context.WithCancel(t.Context())
	changes, err := c.Watch(ctx, &corev1.Pod{})
	if err != nil {
		t.Fatal(err)
	}
	for limit := time.After(30 * time.Second); sent.Load() != -1; {
		select {
		case <-changes:
		case <-limit:
			t.Fatalf("connected %d times, sent %d", connected.Load(), sent.Load())
		}
	}
	cancel()
	for range changes {
	}
	if n := connected.Load(); n != 2 {
		t.Errorf("connected %d times, want 2", n)
	}
}

// TestListPages: a list of any length is read, in pages that keep the limit.
func TestListPages(t *testing.T) {
	cases := map[string]struct {
		reason      string
		count, size int
	}{
		"Empty": {"nothing is there", 0, 0},
		"One":   {"one page", 10, 10},
		"Many":  {"a large cluster", 1700, 10_000},
		"Large": {"a page would be too large", 20, 1 << 20},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			client := clientOf(t, func(w http.ResponseWriter, r *http.Request) {
				from, _ := strconv.Atoi(r.URL.Query().Get("continue"))
				limit, err := strconv.Atoi(r.URL.Query().Get("limit"))
				if err != nil || r.URL.Query().Get("labelSelector") != "a=b" {
					t.Errorf("asked %s", r.URL)
				}
				to, next := min(from+limit, c.count), ""
				if to < c.count {
					next = strconv.Itoa(to)
				}
				// No encoder: under the race detector, it could use up the client's time limit.
				var items []string
				for i := from; i < to; i++ {
					items = append(items, fmt.Sprintf(`{"metadata":{"name":"%d"},"type":"%s"}`, i, strings.Repeat("x", c.size)))
				}
				_, _ = fmt.Fprintf(w, `{"kind":"SecretList","apiVersion":"v1","metadata":{"continue":%q},"items":[%s]}`,
					next, strings.Join(items, ","))
			})
			var got corev1.SecretList
			if err := client.List(t.Context(), &got, "", "a=b"); err != nil {
				t.Fatalf("%s: %v", c.reason, err)
			}
			if len(got.Items) != c.count || got.Continue != "" {
				t.Fatalf("%s: %d objects, want %d", c.reason, len(got.Items), c.count)
			}
			for i := range got.Items {
				if got.Items[i].Name != strconv.Itoa(i) {
					t.Fatalf("%s: object %d is %s", c.reason, i, got.Items[i].Name)
				}
			}
		})
	}
}
