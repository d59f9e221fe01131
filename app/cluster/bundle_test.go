package cluster_test

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/faults"
)

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// makeBundle bundles the stacked example from a server that has one release file and one image,
// for amd64, under all names. It damages the answers whose path contains damaged.
func makeBundle(t *testing.T, in cluster.BundleInput, damaged string, edits ...func(*site)) (string, error) {
	t.Setenv("HOME", t.TempDir()) // without logins
	images := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch p := r.URL.Path; {
		case damaged == presentDefaults && regexp.MustCompile(presentDefaults).MatchString(p):
			http.NotFound(w, r)
		case damaged != "" && r.Method == http.MethodGet && strings.HasSuffix(p, damaged):
			fmt.Fprint(w, "damaged")
		case strings.HasPrefix(p, "/v2/"):
			if strings.Contains(p, "/manifests/") {
				r.URL.Path = "/v2/any/manifests/1"
			}
			images.ServeHTTP(w, r)
		case strings.Contains(strings.ToLower(p), "sha256"):
			fmt.Fprint(w, clustertest.Sum("a program"))
		default:
			fmt.Fprint(w, "a program")
		}
	}))
	defer server.Close()
	img, err := random.Image(64, 1)
	noError(t, err)
	config, err := img.ConfigFile()
	noError(t, err)
	config.OS, config.Architecture = "linux", "amd64"
	img, err = mutate.ConfigFile(img, config)
	noError(t, err)
	if manifest, err := img.Manifest(); err == nil && damaged == "layer" {
		damaged = manifest.Layers[0].Digest.Hex
	}
	ref, err := name.ParseReference(server.Listener.Addr().String() + "/any:1")
	noError(t, err)
	noError(t, remote.Write(ref, img))

	s := newSite(t, "stacked")
	s.set("Hosts", "software: {images: [nginx]}")
	for _, edit := range edits {
		edit(s)
	}
	in.File, in.Mirror, in.RegistryMirror = filepath.Join(s.dir, "bundle.zip"), server.URL, server.URL
	if in.Archs == nil {
		in.Archs = []string{"amd64"}
	}
	_, err = cluster.Bundle(t.Context(), s.input().Spec, in, nil)
	return in.File, err
}

func (s *site) applyBundle(file string) outcome {
	in := s.input()
	done, err := in.UseBundle(s.Context(), file)
	if err != nil {
		return s.saw(nil, err)
	}
	defer done()
	return s.saw(cluster.Apply(s.Context(), in))
}

// imageIndex returns the index of a machine's images.tar, and checks the sums of its blobs.
func imageIndex(t *testing.T, m *clustertest.Machine) (index string) {
	for archive := tar.NewReader(strings.NewReader(m.Disk["/var/lib/hactl/bundle/images.tar"])); ; {
		entry, err := archive.Next()
		if err != nil {
			return index
		}
		content, _ := io.ReadAll(archive)
		if dir, sum := path.Split(entry.Name); dir != "" && sum != clustertest.Sum(string(content)) {
			t.Errorf("%s is damaged", entry.Name)
		} else if entry.Name == "index.json" {
			index = string(content)
		}
	}
}

func TestBundleCreatesAndUpgrades(t *testing.T) {
	file, err := makeBundle(t, cluster.BundleInput{From: "v1.33.1"}, "")
	noError(t, err)
	simulate(t, "stacked", func(s *site) {
		got := map[string]string{}
		s.Before = func(m *clustertest.Machine, line string) error {
			if strings.HasPrefix(line, "hactl node prepare") {
				got[m.Hostname] = imageIndex(t, m)
			}
			if strings.Contains(line, "--replace-kubelet") &&
				m.Disk["/var/lib/hactl/bundle/dl.k8s.io/release/"+s.Config.Version+"/bin/linux/amd64/kubelet"] != "a program" {
				t.Errorf("%s lacks the kubelet %s", m.Hostname, s.Config.Version)
			}
			return nil
		}
		has := func(host string, want bool, images ...string) {
			for _, image := range images {
				equal(t, host+" has "+image, want, strings.Contains(got[host], image))
			}
		}
		s.edit("v1.37.1", "v1.33.1")
		s.applyBundle(file).exits(0)
		has("worker-1", true, "kube-proxy:v1.33.1", "flannel", "coredns", "pause")
		has("worker-1", false, "kube-apiserver", "etcd", "v1.37.1", "nginx")
		s.applyBundle(file).exits(0).unchanged()

		s.set("Hosts", "software: {images: [nginx]}")
		s.applyBundle(file).exits(0)
		has("worker-1", true, `"docker.io/library/nginx:latest"`)

		s.edit("v1.33.1", "v1.37.1")
		s.in.NoSnapshot = true
		s.applyBundle(file).exits(0)
		has("cp-2", true, "kube-apiserver:v1.35.4", "kube-apiserver:v1.37.1", "etcd:3.5.32-0", "etcd:3.6.16-0", "etcd:3.7")
		equal(t, "what is left", "", imageIndex(t, s.Machines["cp-2"]))
	})
}

func TestBundleHasImagesOfStaticPods(t *testing.T) {
	addPods := func(s *site) {
		for _, name := range []string{"vip", "agent", "spare"} {
			s.writeLocal(name, "apiVersion: v1\nkind: Pod\nmetadata: {name: "+name+"}\nspec: {containers: [{name: c, image: example.com/"+name+":1}]}\n")
		}
		s.set("Hosts", `files:
- {from: vip, to: /etc/kubernetes/manifests/vip.yaml, role: control-plane}
- {from: agent, to: /etc/kubernetes/manifests/agent.yaml, role: worker}
- {from: spare, to: /etc/spare.yaml}`)
	}
	without, err := makeBundle(t, cluster.BundleInput{}, "")
	noError(t, err)
	with, err := makeBundle(t, cluster.BundleInput{}, "", addPods)
	noError(t, err)
	simulate(t, "stacked", func(s *site) {
		addPods(s)
		s.applyBundle(without).exits(faults.CodePreflight, "the bundle lacks", "example.com/vip:1").unchanged()
		got := map[string][]string{}
		s.Before = func(m *clustertest.Machine, line string) error {
			if strings.HasPrefix(line, "hactl node prepare") {
				got[m.Hostname] = regexp.MustCompile(`example\.com/\w+`).FindAllString(imageIndex(t, m), -1)
			}
			return nil
		}
		s.applyBundle(with).exits(0)
		equal(t, "on a control plane", []string{"example.com/vip"}, got["cp-2"])
		equal(t, "on a worker", []string{"example.com/agent"}, got["worker-1"])
	})
}

func TestBundleIsRefusedBeforeAnyChange(t *testing.T) {
	file, err := makeBundle(t, cluster.BundleInput{}, "")
	noError(t, err)
	intact, err := os.ReadFile(file)
	noError(t, err)
	simulate(t, "stacked", func(s *site) {
		for _, damaged := range [][]byte{
			nil, intact[:len(intact)-30],
			bytes.Replace(intact, []byte("a program"), []byte("b program"), 1),
			bytes.Replace(intact, []byte("kubectl"), []byte("kubelet"), 1),
		} {
			s.applyBundle(s.writeLocal("damaged.zip", string(damaged))).exits(faults.CodePreflight, "not an intact").unchanged()
		}
		s.Machines["worker-1"].Arch = "arm64"
		s.edit("v1.37.1", "v1.37.0")
		s.applyBundle(file).exits(faults.CodePreflight, "worker-1: the bundle has nothing for arm64", "v1.37.0/bin").unchanged()
	})
}

func TestBundleLeavesNoFileAfterAnError(t *testing.T) {
	for want, c := range map[string]struct {
		in      cluster.BundleInput
		damaged string
	}{
		"wrong checksum":        {damaged: ".tar.gz"},
		"cannot copy the image": {damaged: "layer"},
		"only for amd64":        {in: cluster.BundleInput{Archs: []string{"arm64"}}},
		"no software":           {in: cluster.BundleInput{Archs: []string{"x86"}}},
		"no upgrade":            {in: cluster.BundleInput{From: "v1.36"}},
	} {
		file, err := makeBundle(t, c.in, c.damaged)
		if left, _ := os.ReadDir(filepath.Dir(file)); !strings.Contains(fmt.Sprint(err), want) || len(left) > 0 {
			t.Errorf("want %q and no file, got %v and %v", want, err, left)
		}
	}
}
