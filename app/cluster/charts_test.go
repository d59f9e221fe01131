package cluster_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/addons/chart"
)

const (
	recipient     = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"
	chartPassword = "passw0rd"
)

func packChart(t testing.TB, name, version string) []byte {
	var out bytes.Buffer
	text := fmt.Sprintf("apiVersion: v2\nname: %s\nversion: %s\n", name, version)
	compressed := gzip.NewWriter(&out)
	archive := tar.NewWriter(compressed)
	noError(t, archive.WriteHeader(&tar.Header{Name: name + "/Chart.yaml", Size: int64(len(text))}))
	_, err := io.WriteString(archive, text)
	noError(t, err)
	noError(t, archive.Close())
	noError(t, compressed.Close())
	return out.Bytes()
}

// chartServer is a repository under any path, and a registry with charts/one:1.0.0. It needs a login.
type chartServer struct {
	host string
	ca   []byte
}

func serveCharts(t *testing.T) chartServer {
	t.Setenv("HOME", t.TempDir()) // without logins
	files := map[string][]byte{"index.yaml": []byte("entries:\n")}
	for _, name := range []string{"one", "two", "altered", "huge"} {
		files["index.yaml"] = fmt.Appendf(files["index.yaml"], "  %s:\n", name)
		for _, version := range []string{"2.0.0", "1.0.0"} {
			file := name + "-" + version + ".tgz"
			files[file] = packChart(t, name, version)
			files["index.yaml"] = fmt.Appendf(files["index.yaml"], "  - {version: %s, urls: [%s], digest: %q}\n", version, file, chart.Digest(files[file]))
		}
	}
	files["altered-1.0.0.tgz"], files["huge-1.0.0.tgz"] = files["one-1.0.0.tgz"], make([]byte, chart.MaxArchive+1)
	images, filled := registry.New(registry.Logger(log.New(io.Discard, "", 0))), false
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch _, password, _ := r.BasicAuth(); {
		case filled && password != chartPassword:
			w.Header().Set("WWW-Authenticate", "Basic")
			w.WriteHeader(http.StatusUnauthorized)
		case strings.HasPrefix(r.URL.Path, "/v2/"):
			images.ServeHTTP(w, r)
		default:
			w.Write(files[path.Base(r.URL.Path)])
		}
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	s := chartServer{server.Listener.Addr().String(), certs.EncodeCert(server.Certificate())}
	image, err := mutate.AppendLayers(empty.Image, static.NewLayer(files["one-1.0.0.tgz"], "application/vnd.cncf.helm.chart.content.v1.tar+gzip"))
	noError(t, err)
	ref, err := name.ParseReference(s.host + "/charts/one:1.0.0")
	noError(t, err)
	noError(t, remote.Write(ref, image, remote.WithTransport(server.Client().Transport)))
	filled = true
	return s
}

// trust writes the files ca.crt and login.
func (c chartServer) trust(s *site) {
	s.writeLocal("ca.crt", string(c.ca))
	s.writeLocal("login", "robot:"+chartPassword+"\r\n")
}

func TestChartIsFetchedBeforeAnyChange(t *testing.T) {
	server := serveCharts(t)
	const access = "caFile: ca.crt, loginFile: login"
	const repository, oci = `repository: "https://SERVER", `, `chart: "oci://SERVER/charts/one", `
	for _, c := range []struct{ access, entry, want string }{
		{access, repository + "chart: one, version: v1.0.0", ""},
		{access, oci + "version: 1.0.0, digest: " + chart.Digest(packChart(t, "one", "1.0.0")), ""},
		{access, oci + "version: 1.0.0, digest: " + chart.Digest(nil), "does not match its digest"},
		{access, oci + "version: 1.0.1", "MANIFEST_UNKNOWN"},
		{access, repository + "chart: three, version: 1.0.0", "no chart of this name"},
		{access, repository + "chart: one, version: 3.0.0", "does not have this version"},
		{access, repository + "chart: altered, version: 1.0.0", "does not match the digest in the index"},
		{access, repository + "chart: huge, version: 1.0.0", "4 MiB"},
		{"caFile: ca.crt", repository + "chart: one, version: 1.0.0", "401"},
		{"loginFile: login", oci + "version: 1.0.0", "unknown authority"},
	} {
		s := newSite(t, "single")
		s.Instant = true
		server.trust(s)
		s.file += strings.ReplaceAll(`registries: [{name: "SERVER", `+c.access+"}]\ncharts: [{name: a, namespace: b, "+c.entry+"}]\n", "SERVER", server.host)
		if c.want == "" {
			s.apply().exits(0).ran("cp-1: node chart a")
		} else {
			s.apply().exits(faults.CodePreflight, "cluster.yaml:12: charts[0]", c.want).unchanged()
		}
	}
}

func (s *site) addChart(name, more string) {
	s.writeLocal(name+".tgz", string(packChart(s, name, "1.0.0")))
	if !strings.Contains(s.file, "\ncharts:\n") {
		s.file += "charts:\n"
	}
	s.file += fmt.Sprintf("- {name: %s, namespace: kube-system, chart: %[1]s.tgz, %s}\n", name, more)
}

func TestAddonsComeInOrder(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.writeLocal("web.yaml", "{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}}")
		s.writeLocal("kinds.yaml", "{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: a.example.com}}")
		s.edit("podNetwork: flannel", "podNetwork: network\nmanifests: [web.yaml]")
		s.addChart("definitions", "")
		s.addChart("network", "")
		s.addChart("issuer", "manifests: [kinds.yaml], values: {token: "+chartPassword+"}")
		s.failOn("cp-1", "node chart network", faults.CodeFailed.Fault("it does not start", nil))
		s.apply().exits(1, "it does not start").ran("worker-1: join", "cp-1: node chart definitions")
		s.neverRan("rollout status")
		s.neverRan("node chart issuer")
		first, err := cluster.Plan(s.Context(), s.input())
		shown := s.saw(first, err).exits(0, "node chart issuer").text + encodeJSON(s, first)

		s.Before = func(_ *clustertest.Machine, line string) error {
			if strings.HasPrefix(line, "kubectl rollout") {
				return faults.CodeFailed.Fault("it is not ready", nil)
			}
			return nil
		}
		s.apply().exits(1).ran("cp-1: node chart network", "cp-1: kubectl apply", "cp-1: node chart issuer", "cp-1: kubectl apply", "cp-1: kubectl wait")
		s.neverRan("node chart definitions")

		s.Before = nil
		r, err := cluster.Plan(s.Context(), s.input())
		shown += s.saw(r, err).exits(0, "has not seen the workloads").text + encodeJSON(s, r)
		s.apply().exits(0).ran("cp-1: kubectl rollout status deployment/web")
		equal(s, "a value is shown", false, strings.Contains(shown+fmt.Sprint(s.Calls), chartPassword))
		equal(s, "hactl's own flannel", "", s.Flannel)
		s.apply().exits(0).unchanged()
	})
}

func TestReleaseThatOthersChange(t *testing.T) {
	simulate(t, "single", func(s *site) {
		without := s.file
		s.addChart("app", "handOver: false")
		s.apply().exits(0)
		s.Releases["kube-system/app"]["status"] = "pending-upgrade"
		s.apply().exits(0).ran("cp-1: node chart app")
		s.Releases["kube-system/app"]["version"] = "7"
		s.apply().exits(0).ran("cp-1: node chart app")

		s.Releases["kube-system/app"]["version"] = "9"
		s.edit("handOver: false", "handOver: true, values: {a: b}")
		s.apply().exits(0, "app is handed over").unchanged()
		s.file = without
		s.addChart("other", "")
		s.apply().exits(0).lacks("kube-system/app") // it was handed over
	})
}

func TestNetworkExamples(t *testing.T) {
	for example, charts := range map[string]int{"cilium": 1, "calico": 2} {
		s := newSite(t, example).input().Spec
		equal(t, example+": charts of the pod network", charts, s.NetworkCharts)
		equal(t, example+": problems", 0, len(s.Warnings)+len(s.Unbuildable))
	}
}

func TestValuesFiles(t *testing.T) {
	for _, c := range []struct{ text, values, problem string }{
		{text: "\ufeffa: {b: 1, c: 10000000000}\r\n", values: `{"a":{"b":2,"c":10000000000}}`},
		{text: "# none\n", values: `{"a":{"b":2}}`},
		{text: "", problem: "values.yaml is empty"},
		{text: "a:\u00a0b\nc: d\n", problem: "line 1 has a non-breaking space"},
		{text: "a: b\n---\nc: d\n", problem: "is not one YAML map"},
	} {
		s := newSite(t, "single")
		s.writeLocal("values.yaml", c.text)
		s.addChart("app", "valuesFiles: [values.yaml], values: {a: {b: 2}}")
		if c.problem == "" {
			equal(t, "values", c.values, string(s.input().Spec.Charts[0].Values))
		} else if _, err := cluster.Load("cluster.yaml", s.dir, []byte(s.file)); !strings.Contains(fmt.Sprint(err), c.problem) {
			t.Errorf("%q: %v, want %q", c.text, err, c.problem)
		}
	}
}

func TestSecondNetworkIsRefused(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.edit("podNetwork: flannel", "podNetwork: one")
		s.addChart("one", "")
		s.apply().exits(0)
		s.edit("podNetwork: one", "podNetwork: two")
		s.addChart("two", "")
		s.apply().exits(faults.CodeUnsafe, "Ready without the release kube-system/two").unchanged()
		s.edit("podNetwork: two\n", "")
		s.set("ClusterConfiguration", "networking: {podSubnet: 10.244.0.0/16}")
		s.apply().exits(0).ran("cp-1: node chart two")
	})
}
