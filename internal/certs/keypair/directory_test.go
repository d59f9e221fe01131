package keypair

import (
	"testing"

	"github.com/hactl/hactl/internal/port/host/hosttest"
)

// The runtime makes a directory for a pod that mounts a file which the host lacks.
func TestDirectoryInThePlaceOfSuperAdminConf(t *testing.T) {
	files := hosttest.NewMemory()
	for file, wantError := range map[string]bool{"/etc/kubernetes/super-admin.conf": false, "/etc/kubernetes/admin.conf": true} {
		if err := files.Mkdir(t.Context(), file, 0o755); err != nil {
			t.Fatal(err)
		}
		if data, err := From(t.Context(), files)(file); data != nil || (err != nil) != wantError {
			t.Errorf("%s: %q, %v", file, data, err)
		}
	}
}
