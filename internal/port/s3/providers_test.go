package s3

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// mock is a storage with the object "old". It also issues the credentials of roles.
// Every connection leads to it, whatever the host name.
type mock struct {
	*httptest.Server
	version string
	mu      sync.Mutex
	upload  []byte
	last    *http.Request
}

func (m *mock) apply(t *http.Transport) {
	t.Proxy = nil
	t.TLSClientConfig = m.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
	t.TLSClientConfig.ServerName = "example.com" // in the certificate of httptest
	t.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", m.Listener.Addr().String())
	}
}

func (m *mock) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.last = r
	switch name := path.Base(r.URL.Path); {
	case r.PostFormValue("WebIdentityToken") == "jwt":
		fmt.Fprint(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">
			<AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>id</AccessKeyId>
			<SecretAccessKey>web</SecretAccessKey></Credentials></AssumeRoleWithWebIdentityResult>
			</AssumeRoleWithWebIdentityResponse>`)
	case name == "token", name == "security-credentials":
		fmt.Fprint(w, "role")
	case name == "role":
		fmt.Fprint(w, `{"Code": "Success", "AccessKeyId": "id", "SecretAccessKey": "instance"}`)
	case r.Method == http.MethodPut:
		m.upload, _ = io.ReadAll(r.Body)
	case r.Method == http.MethodDelete:
		w.WriteHeader(http.StatusNoContent)
	case name == "old" || m.upload != nil:
		w.Header().Set("X-Amz-Version-Id", m.version)
		http.ServeContent(w, r, "", time.Unix(1_800_000_000, 0), bytes.NewReader(m.upload))
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}

const staticKeys = "[default]\naws_access_key_id = id\naws_secret_access_key = key"

// start returns a host with the credentials file, in which $URL is the address of m.
func (m *mock) start(t *testing.T, endpoint, keys string) *Host {
	t.Setenv("AWS_PROFILE", "")
	m.Server = httptest.NewTLSServer(m)
	t.Cleanup(m.Close)
	file := tempFile(t, strings.ReplaceAll(keys, "$URL", m.URL))
	h := Over(host.NewLocal(""), Config{Endpoint: cmp.Or(endpoint, m.URL), Region: "eu", CredentialsFile: file})
	h.redirect = m
	return h
}

func tempFile(t *testing.T, text string) string {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestGoogleUpload(t *testing.T) {
	m := &mock{}
	err := m.start(t, "storage.googleapis.com", staticKeys).Create(t.Context(), "s3://backup/new", 0o600, func(w io.Writer) error {
		_, err := io.WriteString(w, "snapshot")
		return err
	})
	m.Close()
	if err != nil || string(m.upload) != "snapshot" {
		t.Errorf("uploaded %q, %v", m.upload, err)
	}
}

func TestAddressingStyle(t *testing.T) {
	for endpoint, want := range map[string]string{"backup.example.com": "/old", "backup.example.com/backup": "/backup/old"} {
		m := &mock{}
		if _, err := m.start(t, endpoint, staticKeys).Stat(t.Context(), "s3://backup/old"); err != nil {
			t.Fatal(err)
		}
		m.Close()
		if m.last.Host != "backup.example.com" || m.last.URL.Path != want {
			t.Errorf("%s: requested %s%s, want the path %s", endpoint, m.last.Host, m.last.URL.Path, want)
		}
	}
}

func TestVersionedBucket(t *testing.T) {
	for version, want := range map[string]int{"": 0, "null": 0, "1": 1} {
		h, warnings := (&mock{version: version}).start(t, "", staticKeys), 0
		ctx := workflow.Reporting(t.Context(), "", func(workflow.Event) { warnings++ }, time.Now)
		err := errors.Join(h.Remove(ctx, "s3://backup/old"), h.Remove(ctx, "s3://backup/old"))
		if err != nil || warnings != want {
			t.Errorf("version %q: %d warnings, %v; want %d", version, warnings, err, want)
		}
	}
}

func TestCredentialSources(t *testing.T) {
	for name, c := range map[string]struct{ file, secret string }{
		"Punctuation": {staticKeys + "#a;b\\\n", `key#a;b\`},
		"Comment":     {staticKeys + " # rotated in May\n", "key"},
		"UTF16":       {"\xff\xfe" + strings.Join(strings.Split(staticKeys+"\r\n", ""), "\x00") + "\x00", "key"},
		"Instance":    {"[default]\ncredential_source = Ec2InstanceMetadata\nec2_metadata_service_endpoint = $URL", "instance"},
		"WebIdentity": {"[default]\nendpoint_url = $URL\nweb_identity_token_file = " + tempFile(t, "jwt\n"), "web"},
	} {
		m, transport := &mock{}, &http.Transport{}
		h := m.start(t, "", c.file)
		m.apply(transport)
		keys, err := h.credentials(t.Context(), transport)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if v, err := keys.GetWithContext(nil); err != nil || v.SecretAccessKey != c.secret {
			t.Errorf("%s: secret %q, %v; want %q", name, v.SecretAccessKey, err, c.secret)
		}
	}
}
