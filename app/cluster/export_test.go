package cluster_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/testing/goldentest"
)

func TestExportAnsible(t *testing.T) {
	s := newSite(t, "stacked")
	s.writeLocal("file", "content")
	s.set("Hosts", `files: [{from: file, to: "/etc/{{ x }}"}, {from: file, to: /etc/key, role: control-plane}]`)
	s.edit("name: worker-1,", `name: "no", ssh: "ssh://ops@[fd00::1]:2222",`)
	r, err := cluster.ExportAnsible(t.Context(), s.input(), filepath.Join(s.dir, "out"))
	noError(t, err)
	if _, err := cluster.ExportAnsible(t.Context(), s.input(), filepath.Join(s.dir, "out")); err == nil {
		t.Error("an export was overwritten")
	}
	inventory, err := os.ReadFile(r.Inventory)
	noError(t, err)
	goldentest.Check(t, "inventory.yaml", string(inventory))
}

func TestExportCloudInit(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Machines["cp-1"].Off = true
		tokens := len(s.Tokens)
		in := cluster.CloudInitInput{URL: "https://example.com/hactl", Arch: "amd64"}
		if _, err := cluster.ExportCloudInit(s.Context(), s.input(), in); err == nil {
			t.Error("the token would never expire")
		}
		in.TTL = time.Hour
		text, err := cluster.ExportCloudInit(s.Context(), s.input(), in)
		noError(t, err)
		s.ran("cp-2: token create --ttl 1h")
		equal(t, "tokens", tokens+1, len(s.Tokens))
		var data struct {
			Files []struct{ Content string } `json:"write_files"`
		}
		noError(t, yaml.Unmarshal([]byte(text), &data))
		docs, err := kubeadm.Load("user data", []byte(data.Files[0].Content))
		noError(t, err)
		equal(t, "CA", []string{s.Machines["cp-2"].CACertHash}, docs.Join.Discovery.Token.CACertHashes)
		equal(t, "a worker without a name", true, docs.Join.ControlPlane == nil && docs.Join.Node.Name == "")
	})
}
