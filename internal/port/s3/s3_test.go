package s3_test

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/port/s3"
)

// storage is an S3 server with one bucket, "bucket". The end-to-end tests use a real one.
type storage struct {
	*httptest.Server
	mu      sync.Mutex
	objects map[string][]byte
	uploads map[string]map[string][]byte // the parts, by the key and the number
	// fail returns an error for a request, "drop" to end its connection, or "".
	fail func(r *http.Request) string
}

func newStorage(t *testing.T) *storage {
	t.Helper()
	s := &storage{objects: map[string][]byte{}, uploads: map[string]map[string][]byte{}}
	s.Server = httptest.NewTLSServer(s)
	s.Config.ErrorLog = nil
	t.Cleanup(s.Close)
	return s
}

// host returns this machine with credentials and the CA of the storage.
func (s *storage) host(t *testing.T, change func(*s3.Config)) *s3.Host {
	t.Helper()
	c := s3.Config{Endpoint: s.URL, CAFile: filepath.Join(t.TempDir(), "ca"), CredentialsFile: filepath.Join(t.TempDir(), "keys")}
	check(t, os.WriteFile(c.CAFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600))
	check(t, os.WriteFile(c.CredentialsFile, []byte("[other]\naws_access_key_id = wrong\n[default]\naws_access_key_id = me\naws_secret_access_key=a=b\n"), 0o600))
	if change != nil {
		change(&c)
	}
	return s3.Over(host.NewLocal(""), c)
}

// cut ends a connection after 5 MiB.
type cut struct {
	http.ResponseWriter
	size int
}

func (c *cut) Write(p []byte) (int, error) {
	if c.size += len(p); c.size > 5<<20 {
		panic(http.ErrAbortHandler)
	}
	return c.ResponseWriter.Write(p)
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (s *storage) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	body, _ := io.ReadAll(r.Body)
	refuse := func(status int, code string) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>no</Message><Region>eu</Region></Error>", code)
	}
	if s.fail != nil {
		switch code := s.fail(r); code {
		case "":
		case "drop":
			panic(http.ErrAbortHandler)
		case "AccessDenied":
			refuse(http.StatusForbidden, code)
			return
		default:
			refuse(http.StatusInternalServerError, code)
			return
		}
	}
	bucket, key, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	q, authorization := r.URL.Query(), r.Header.Get("Authorization")
	content, exists := s.objects[key]
	sum := md5.Sum(body)
	switch {
	case !strings.Contains(authorization, "Credential=me/"):
		refuse(http.StatusForbidden, "InvalidAccessKeyId")
	case !strings.Contains(authorization, "/eu/s3/"):
		refuse(http.StatusBadRequest, "AuthorizationHeaderMalformed")
	case bucket != "bucket":
		refuse(http.StatusNotFound, "NoSuchBucket")
	case q.Has("list-type"):
		s.list(w, q.Get("prefix"), q.Get("continuation-token"))
	case r.Method == http.MethodGet && q.Has("uploads"):
		for key := range s.uploads {
			fmt.Fprintf(w, "<R><Upload><Key>%s</Key><UploadId>id of %[1]s</UploadId></Upload></R>", key)
		}
		fmt.Fprint(w, "<R></R>")
	case r.Method == http.MethodPost && q.Has("uploads"):
		s.uploads[key] = map[string][]byte{}
		fmt.Fprintf(w, "<R><UploadId>id of %s</UploadId></R>", key)
	case q.Has("uploadId") && (s.uploads[key] == nil || q.Get("uploadId") != "id of "+key):
		refuse(http.StatusNotFound, "NoSuchUpload")
	case r.Method == http.MethodPut && r.Header.Get("Content-Md5") != base64.StdEncoding.EncodeToString(sum[:]):
		refuse(http.StatusBadRequest, "BadDigest")
	case r.Method == http.MethodPut:
		s.uploads[key][q.Get("partNumber")] = body
		w.Header().Set("ETag", `"`+q.Get("partNumber")+`"`)
	case r.Method == http.MethodPost:
		for i := range s.uploads[key] {
			if want := fmt.Sprintf("<PartNumber>%s</PartNumber><ETag>%[1]s</ETag>", i); !bytes.Contains(body, []byte(want)) {
				refuse(http.StatusBadRequest, "InvalidPart")
				return
			}
		}
		s.objects[key] = nil
		for i := range len(s.uploads[key]) {
			s.objects[key] = append(s.objects[key], s.uploads[key][fmt.Sprint(i+1)]...)
		}
		delete(s.uploads, key)
		fmt.Fprint(w, "<R><Bucket>bucket</Bucket></R>")
	case r.Method == http.MethodDelete && q.Has("uploadId"):
		delete(s.uploads, key)
		w.WriteHeader(http.StatusNoContent)
	case r.Method == http.MethodDelete:
		delete(s.objects, key)
		w.WriteHeader(http.StatusNoContent)
	case !exists:
		refuse(http.StatusNotFound, "NoSuchKey")
	case r.Method == http.MethodGet && r.Header.Get("If-Match") != etag(content):
		refuse(http.StatusPreconditionFailed, "PreconditionFailed")
	default:
		w.Header().Set("ETag", etag(content))
		http.ServeContent(&cut{ResponseWriter: w}, r, "", time.Unix(1_800_000_000, 0), bytes.NewReader(content))
	}
}

func etag(content []byte) string { return fmt.Sprintf(`"%x"`, sha256.Sum256(content)) }

// list answers with one object a page.
func (s *storage) list(w io.Writer, prefix, after string) {
	var keys []string
	for key := range s.objects {
		if name, below := strings.CutPrefix(key, prefix); below && !strings.Contains(name, "/") && key > after {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	fmt.Fprint(w, "<R>")
	if len(keys) > 0 {
		key := keys[0]
		fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size><ETag>%s</ETag></Contents>", key, len(s.objects[key]), etag(s.objects[key]))
	}
	if len(keys) > 1 {
		fmt.Fprintf(w, "<IsTruncated>true</IsTruncated><NextContinuationToken>%s</NextContinuationToken>", keys[0])
	}
	fmt.Fprint(w, "</R>")
}

// TestFiles: the same calls have the same results in a directory and in a bucket.
func TestFiles(t *testing.T) {
	s := newStorage(t)
	h := s.host(t, nil)
	s.objects["other/c"], s.objects["dir/sub/d"] = nil, nil
	for _, dir := range []string{filepath.Join(t.TempDir(), "dir"), "s3://bucket/dir"} {
		t.Run(dir[:3], func(t *testing.T) {
			ctx, big := t.Context(), bytes.Repeat([]byte("0123456789abcdef"), 20<<16) // three pieces
			create := func(name string, data []byte) error {
				return h.Create(ctx, s3.Join(dir, name), 0o600, func(w io.Writer) error { _, err := w.Write(data); return err })
			}
			check(t, h.Mkdir(ctx, dir, 0o700))
			if _, err := h.Stat(ctx, s3.Join(dir, "a+b c")); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("a missing file: %v", err)
			}
			check(t, create("a+b c", big))
			check(t, create("b", nil))
			if err := create("b", nil); !errors.Is(err, fs.ErrExist) {
				t.Errorf("a second file of the same name: %v", err)
			}
			failed := errors.New("the writer failed")
			if err := h.Create(ctx, s3.Join(dir, "c"), 0o600, func(w io.Writer) error { _, _ = w.Write(big); return failed }); !errors.Is(err, failed) {
				t.Errorf("a writer that fails: %v", err)
			}
			info, err := h.Stat(ctx, s3.Join(dir, ""))
			check(t, err)
			if diff := cmp.Diff([]string{"a+b c", "b"}, info.Names); diff != "" || !info.Mode.IsDir() {
				t.Errorf("files: -want +got\n%s", diff)
			}
			info, err = h.Stat(ctx, s3.Join(dir, "a+b c"))
			check(t, err)
			f, err := h.Open(ctx, s3.Join(dir, "a+b c"))
			check(t, err)
			end := make([]byte, 10)
			if _, err := f.ReadAt(end, info.Size-10); err != nil && err != io.EOF || string(end) != "6789abcdef" {
				t.Errorf("the end is %q, %v", end, err)
			}
			for range 2 {
				if data, err := io.ReadAll(io.NewSectionReader(f, 0, info.Size)); err != nil || !bytes.Equal(data, big) {
					t.Errorf("%d bytes of %d, %v", len(data), len(big), err)
				}
			}
			check(t, f.Close())
			check(t, h.Remove(ctx, s3.Join(dir, "b")))
			check(t, h.Remove(ctx, s3.Join(dir, "missing")))
			if info, err = h.Stat(ctx, s3.Join(dir, "")); err != nil || len(info.Names) != 1 {
				t.Errorf("after the removal: %q, %v", info.Names, err)
			}
		})
	}
}

// TestUploadFails: whatever happens during an upload, there is either the whole object or
// nothing, and what a killed process leaves can be seen and removed.
func TestUploadFails(t *testing.T) {
	for name, c := range map[string]struct {
		fail func(r *http.Request, n int) string // in the nth request with an upload's ID
		good bool
	}{
		"ErrorOnce":  {func(_ *http.Request, n int) string { return map[int]string{2: "InternalError"}[n] }, true},
		"DropOnce":   {func(_ *http.Request, n int) string { return map[int]string{2: "drop"}[n] }, true},
		"AnswerLost": {nil, true},
		"Denied":     {func(_ *http.Request, n int) string { return map[int]string{2: "AccessDenied"}[n] }, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, n := newStorage(t), 0
			s.fail = func(r *http.Request) string {
				if !r.URL.Query().Has("uploadId") {
					return ""
				}
				if n++; c.fail != nil {
					return c.fail(r, n)
				}
				if r.Method == http.MethodPost && n == 4 { // completes the upload, and does not say so
					s.objects["x"] = slices.Concat(s.uploads["x"]["1"], s.uploads["x"]["2"], s.uploads["x"]["3"])
					delete(s.uploads, "x")
					return "drop"
				}
				return ""
			}
			h := s.host(t, nil)
			err := h.Create(t.Context(), "s3://bucket/x", 0o600, func(w io.Writer) error { _, err := w.Write(make([]byte, 17<<20)); return err })
			s.mu.Lock()
			defer s.mu.Unlock()
			if (err == nil) != c.good || (len(s.objects["x"]) == 17<<20) != c.good || !c.good && len(s.objects) > 0 || len(s.uploads) > 0 {
				t.Errorf("%v, with %d objects and %d unfinished uploads", err, len(s.objects), len(s.uploads))
			}
			if fault := (*faults.Fault)(nil); !c.good && (!errors.As(err, &fault) || len(fault.Fixes) == 0) {
				t.Errorf("no fix: %v", err)
			}
		})
	}
	s := newStorage(t)
	s.uploads["dir/killed"] = map[string][]byte{"1": nil}
	h := s.host(t, nil)
	info, err := h.Stat(t.Context(), "s3://bucket/dir/")
	check(t, err)
	if diff := cmp.Diff([]string{host.TempPrefix("killed")}, info.Names); diff != "" {
		t.Fatalf("unfinished: -want +got\n%s", diff)
	}
	check(t, h.Remove(t.Context(), "s3://bucket/dir/"+info.Names[0]))
	if len(s.uploads) > 0 {
		t.Error("the unfinished upload is left")
	}
}

// TestRead: a connection that ends does not end a download, and an object that another one
// replaces meanwhile is not mixed with it.
func TestRead(t *testing.T) {
	s, n := newStorage(t), 0
	s.objects["x"] = bytes.Repeat([]byte("abcdefgh"), 3<<20)
	h := s.host(t, nil)
	s.fail = func(r *http.Request) string {
		if n++; r.Header.Get("Range") != "" && n%2 == 0 {
			return "drop"
		}
		return ""
	}
	f, err := h.Open(t.Context(), "s3://bucket/x")
	check(t, err)
	in := io.NewSectionReader(f, 0, 24<<20)
	if _, err := io.CopyN(io.Discard, in, 10<<20); err != nil {
		t.Errorf("with lost connections: %v", err)
	}
	s.mu.Lock()
	s.objects["x"] = make([]byte, 24<<20)
	s.mu.Unlock()
	if _, err := io.Copy(io.Discard, in); err == nil || !strings.Contains(err.Error(), "PreconditionFailed") {
		t.Errorf("replaced: %v", err)
	}
}

// TestRefused: each mistake has an error that says how to correct it.
func TestRefused(t *testing.T) {
	s := newStorage(t)
	for name, c := range map[string]struct {
		change func(*s3.Config)
		mode   fs.FileMode
		path   string
		fix    string
	}{
		"Bucket":      {nil, 0o600, "s3://other/", "create the bucket"},
		"Endpoint":    {func(c *s3.Config) { c.Endpoint = "https://h/path" }, 0o600, "s3://bucket/", "only its host"},
		"CA":          {func(c *s3.Config) { c.CAFile = "" }, 0o600, "s3://bucket/", "--s3-ca-file"},
		"CAFile":      {func(c *s3.Config) { c.CAFile = c.CredentialsFile }, 0o600, "s3://bucket/", "--s3-ca-file"},
		"NoKeys":      {func(c *s3.Config) { c.CredentialsFile = c.CAFile }, 0o600, "s3://bucket/", "in the format of AWS"},
		"MissingKeys": {func(c *s3.Config) { c.CredentialsFile = "/missing" }, 0o600, "s3://bucket/", "in the format of AWS"},
		"Region":      {func(c *s3.Config) { c.Region = "us" }, 0o600, "s3://bucket/", "--s3-region"},
		"NoBucket":    {nil, 0o600, "s3:///name", "the name of the bucket"},
		"NoName":      {nil, 0o600, "s3://bucket", "name the snapshot"},
		"Readable":    {nil, 0o640, "s3://bucket/", "chmod 600"},
	} {
		t.Run(name, func(t *testing.T) {
			h := s.host(t, func(config *s3.Config) {
				check(t, os.Chmod(config.CredentialsFile, c.mode))
				if c.change != nil {
					c.change(config)
				}
			})
			_, err := h.Stat(t.Context(), c.path)
			var fault *faults.Fault
			if !errors.As(err, &fault) || !strings.Contains(strings.Join(fault.Fixes.Texts(), "\n"), c.fix) {
				t.Errorf("got %v, %+v", err, fault)
			}
		})
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "you")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "x")
	h := s.host(t, func(c *s3.Config) { c.CredentialsFile = "" })
	if _, err := h.Stat(t.Context(), "s3://bucket/"); err == nil || !strings.Contains(err.Error(), "InvalidAccessKeyId") {
		t.Errorf("wrong keys in the environment: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := h.Stat(ctx, "s3://bucket/"); !errors.Is(err, context.Canceled) {
		t.Errorf("interrupted: %v", err)
	}
}

// TestMissingFiles: without the files that connect to the storage, it is not known what there is.
func TestMissingFiles(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "a")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "b")
	for _, c := range []s3.Config{{CredentialsFile: "/none"}, {CAFile: "/none"}} {
		_, err := s3.Over(hosttest.NewMemory(), c).Stat(t.Context(), "s3://backup/a/")
		if fault := (*faults.Fault)(nil); !errors.As(err, &fault) || errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
