package cluster_test

import (
	"archive/zip"
	"encoding/json"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/config/kubeadm/wire"
)

// The code of commit 4583e67 passes these tests, and wrote the bundle with this flag.
var recordBundle = flag.String("record", "", "write the bundle in testdata/released/`COMMIT`; only for a new release")

const releasedDir = "testdata/released/4583e67"

func readReleased(t testing.TB, name string) string {
	data, err := os.ReadFile(filepath.Join(releasedDir, name))
	noError(t, err)
	return string(data)
}

func TestReleasedHosts(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.dir, s.file = releasedDir, readReleased(t, "cluster.yaml")
		in := s.input()
		equal(t, "ssh", "admin "+filepath.Join(releasedDir, "ssh_config"), in.Spec.SSH.User+" "+in.Spec.SSH.ConfigFile)
		equal(t, "keepalived", wire.Keepalived{VirtualIP: "10.0.0.100/24", RouterID: 77, Unicast: true}, in.Spec.Keepalived)
		equal(t, "maxUnavailable", 2, in.Spec.MaxUnavailable)
		equal(t, "warnings", 0, len(in.Spec.Warnings))
		var hosts []string
		for i, h := range in.Spec.Hosts {
			hosts = append(hosts, fmt.Sprint(h.Name, " ", h.Role, " ", h.Destination, " ", h.Absent))
			in.Spec.Hosts[i].Destination = h.Address.String() // simulated hosts have no names
		}
		equal(t, "hosts", []string{
			"cp-1 control-plane 10.0.0.11 false", "etcd-1 etcd 10.0.0.31 false",
			"lb-1 load-balancer 10.0.0.98 false", "lb-2 load-balancer 10.0.0.99 false", "worker-1 worker 10.0.0.21 false",
			"worker-2 worker ssh://root@gpu.example.com:2222 false", "worker-3 worker 10.0.0.23 true",
		}, hosts)
		n := in.Spec.Registration(in.Spec.Hosts[5])
		equal(t, "registration", "unix:///run/crio/crio.sock gpu=large:NoExecute 2026 max-pods=50 [Swap]", fmt.Sprintf("%s %s %d %s=%s %s",
			n.CRISocket, n.Taints[0].ToString(), n.Taints[0].TimeAdded.Year(), n.KubeletArgs[0].Name, n.KubeletArgs[0].Value, n.IgnorePreflight))
		equal(t, "manifest", readReleased(t, "namespace.yaml"), string(in.Spec.Manifests[0].Content))
		equal(t, "images", []string{"nginx"}, in.Spec.Software.Images)

		s.saw(cluster.Apply(s.Context(), in)).exits(0)
		commands := strings.Join(s.Changes, "\n")
		for _, value := range []string{"https://files.example.com", "https://images.example.com", "10.0.0.100/24", " 77", "unicast", "flannel"} {
			if !strings.Contains(commands, value) {
				t.Errorf("no command has %q:\n%s", value, commands)
			}
		}
		equal(t, "nodes", 3, len(s.Nodes))
		equal(t, "checksums", readReleased(t, "checksums"), s.Machines["worker-1"].Disk["/etc/hactl/checksums"])
		equal(t, "file of control planes", readReleased(t, "audit.yaml"), s.Machines["cp-1"].Disk["/etc/kubernetes/audit.yaml"])
		equal(t, "that file on a worker", "", s.Machines["worker-1"].Disk["/etc/kubernetes/audit.yaml"])
	})
}

func TestReleasedExitCodes(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		plan := func(exitCode bool) outcome {
			r, err := cluster.Plan(s.Context(), s.input())
			noError(t, err)
			r.FailOnSteps = exitCode
			return s.saw(r, nil)
		}
		plan(false).exits(0)
		plan(true).exits(1)
		s.applyBundle(s.writeLocal("damaged.zip", "")).exits(3)
		s.apply().exits(0)
		plan(true).exits(0)
		s.Machines["worker-1"].Off = true
		s.apply().exits(1)
		s.Machines["worker-1"].Off, s.Machines["cp-3"].CACertHash = false, "sha256:"+clustertest.Sum("another cluster")
		s.apply().exits(5)
	})
}

// TestReleasedBundle creates a cluster from each stored bundle. All its files and images must reach a host.
func TestReleasedBundle(t *testing.T) {
	if *recordBundle != "" {
		file, err := makeBundle(t, cluster.BundleInput{}, "")
		noError(t, err)
		noError(t, os.CopyFS(filepath.Join("testdata/released", *recordBundle), os.DirFS(filepath.Dir(file))))
	}
	bundles, err := filepath.Glob("testdata/released/*/bundle.zip")
	if len(bundles) == 0 {
		t.Fatalf("no release has a bundle: %v", err)
	}
	for _, file := range bundles {
		simulate(t, "stacked", func(s *site) {
			s.set("Hosts", "software: {images: [nginx]}")
			var sent strings.Builder
			s.Before = func(m *clustertest.Machine, line string) error {
				if strings.HasPrefix(line, "hactl node prepare") {
					sent.WriteString(imageIndex(t, m))
					for name, content := range m.Disk {
						fmt.Fprintf(&sent, "%s sha256:%s\n", name, clustertest.Sum(content))
					}
				}
				return nil
			}
			s.applyBundle(file).exits(0)
			for _, part := range bundleParts(t, file) {
				if !strings.Contains(sent.String(), part) {
					t.Errorf("%s: no host got %s", file, part)
				}
			}
		})
	}
}

// bundleParts returns the names of the images in a bundle of format 1, and those of its files with their sums.
func bundleParts(t *testing.T, file string) (parts []string) {
	archive, err := zip.OpenReader(file)
	noError(t, err)
	defer archive.Close()
	data, err := fs.ReadFile(archive, "bundle.json")
	noError(t, err)
	var index struct {
		Files  map[string]string
		Images map[string]map[string]json.RawMessage
	}
	noError(t, json.Unmarshal(data, &index))
	for name, sum := range index.Files {
		parts = append(parts, name+" "+sum)
	}
	for name := range index.Images["amd64"] {
		parts = append(parts, name)
	}
	if len(index.Files) == 0 || len(parts) == len(index.Files) {
		t.Fatalf("%s lacks files or images", file)
	}
	return parts
}
