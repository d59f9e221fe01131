package repair

import (
	"testing"
	"time"

	"github.com/hactl/hactl/internal/port/host/hosttest"
)

// This is how commit 7b74339 records the files with which a service has worked.
func TestReleasedRecordOfWorkingFiles(t *testing.T) {
	const stored = `{"format":1,"seen":"2027-01-01T12:00:00Z","files":{"/etc/containerd/config.toml":"version = 3\n"},` +
		`"epoch":{"/usr/local/bin/containerd":"1"},"socket":"unix:///run/cri.sock","mount":{"point":"/var","root":"/data"}}`
	h := hosttest.NewMemory()
	err := h.WriteFile(t.Context(), "/var/lib/hactl/last-worked/containerd.service.json", []byte(stored), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	r := readRecord(t.Context(), h, ContainerdUnit)
	for field, kept := range map[string]bool{
		"seen":   r.Seen.Equal(time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)),
		"files":  r.Files["/etc/containerd/config.toml"] == "version = 3\n",
		"epoch":  r.Epoch["/usr/local/bin/containerd"] == "1",
		"socket": r.Socket == "unix:///run/cri.sock",
		"mount":  r.Mount == mount{Point: "/var", Root: "/data"},
	} {
		if !kept {
			t.Errorf("%s is lost: %+v", field, r)
		}
	}
}
