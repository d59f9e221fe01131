package spec

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/config/kubeadm/wire"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/addons/chart"
)

// Chart is a release of a Helm chart.
type Chart struct {
	Name, Namespace string
	// Reference is oci://HOST/PATH, a name in Repository, or the file that Archive is from.
	Reference, Repository string
	Version, Digest       string
	Archive               []byte
	// Values are one JSON object, which may have secrets.
	Values    []byte
	Manifests []*Manifest
	// Timeout is zero for the default.
	Timeout  time.Duration
	HandOver bool
	NoWait   bool
	// RollsBack says that a failed upgrade may go back to the previous version.
	RollsBack bool

	at string
}

// Origin identifies the chart without a download.
func (c *Chart) Origin() string {
	if c.Archive != nil {
		return chart.Digest(c.Archive)
	}
	origin := strings.TrimPrefix(c.Repository+"/"+c.Reference, "/") + ":" + c.Version
	return strings.TrimSuffix(origin+"@"+c.Digest, "@")
}

// ID identifies the chart with its values.
func (c *Chart) ID() string { return chart.ID(c.Origin(), c.Values) }

// NamesPodNetwork reports whether the file says what the pod network is.
func (s *Spec) NamesPodNetwork() bool { return s.PodNetwork != "" || s.NetworkCharts > 0 }

// Key names the release as plan.Cluster does.
func (c *Chart) Key() string { return c.Namespace + "/" + c.Name }

// Place returns the file, the line and the path of a chart's entry, for messages.
func (s *Spec) Place(c *Chart) string {
	p := []config.Problem{{Path: c.at}}
	s.Documents.Locate(p)
	return fmt.Sprintf("%s:%d: %s", s.Source, p[0].Line, c.at)
}

var (
	chartVersion = regexp.MustCompile(`^v?\d+\.\d+\.\d+(-[\w.-]{1,64})?(\+[\w.-]{1,64})?$`)
	chartName    = regexp.MustCompile(`^[a-zA-Z0-9][\w.-]{0,127}$`)
	ociReference = regexp.MustCompile(`^oci://[a-z0-9][a-z0-9.-]*(:\d+)?(/[a-z0-9][a-z0-9._-]*)+$`)
	digest       = regexp.MustCompile(`^sha256:[0-9a-f]{64}$`)
)

func (l *loader) readCharts(w *wire.Hosts) {
	for i, entry := range limited(l, "charts", w.Charts) {
		c := l.readChart(fmt.Sprintf("charts[%d]", i), entry)
		if slices.ContainsFunc(l.Charts, func(other Chart) bool { return other.Name == c.Name && other.Namespace == c.Namespace }) {
			l.problem(c.at+".name", "remove one of the entries", "%q is listed twice for this namespace", c.Name)
		}
		if l.Charts = append(l.Charts, c); c.Name == w.PodNetwork && c.Name != "" {
			l.NetworkCharts = len(l.Charts)
		}
	}
	switch {
	case w.PodNetwork == "" || l.NetworkCharts > 0:
	case w.PodNetwork == nodeinfo.Flannel:
		l.PodNetwork = w.PodNetwork
	default:
		l.problem("podNetwork", "write flannel, or the name of an entry of charts", "hactl cannot install %q", w.PodNetwork)
	}
	l.readPolicies(w)
	l.CloudProvider = w.CloudProvider
	if w.CloudProvider != "" && !slices.ContainsFunc(l.Charts, func(c Chart) bool { return c.Name == w.CloudProvider }) {
		l.problem("cloudProvider", "write the name of an entry of charts", "no chart has the name %.80q", w.CloudProvider)
	}
	l.readRoutes(w.RouteToPodsFrom)
	if w.Software.Flannel != "" && l.PodNetwork == "" {
		l.problem("software.flannel", "remove it", "is only for the flannel that hactl installs: podNetwork: flannel")
	}
}

func (l *loader) readChart(at string, w wire.Chart) Chart {
	c := Chart{
		Name: w.Name, Namespace: w.Namespace, Reference: w.Chart, Repository: strings.TrimSuffix(w.Repository, "/"),
		Version: w.Version, Digest: w.Digest, HandOver: w.HandOver, at: at,
		Values: l.readValues(at, w), Manifests: l.readManifests(at+".manifests", w.ManifestEntries),
		NoWait: w.Wait != nil && !*w.Wait, RollsBack: w.Rollback,
	}
	if !chart.IsReleaseName(c.Name) {
		l.problem(at+".name", "use up to 53 lower-case letters, digits and -", "%.80q is not the name of a release", c.Name)
	}
	if len(validation.IsDNS1123Label(c.Namespace)) > 0 {
		l.problem(at+".namespace", "name one such as kube-system; hactl creates it", "%.80q is not a namespace", c.Namespace)
	}
	if w.Timeout != nil {
		if c.Timeout = w.Timeout.Duration; c.Timeout < time.Second || c.Timeout > time.Hour {
			l.problem(at+".timeout", "", "must be from 1s to 1h")
		}
	}
	if c.Digest != "" && !digest.MatchString(c.Digest) {
		l.problem(at+".digest", "write sha256: and what sha256sum prints for the archive", "%.80q is not a digest", c.Digest)
		c.Digest = ""
	}
	if strings.HasPrefix(c.Repository, "oci://") { // as Flux, Argo CD and Terraform have it
		c.Reference, c.Repository = strings.TrimSuffix(c.Repository+"/"+c.Reference, "/"), ""
	}
	l.readSource(&c)
	return c
}

func (l *loader) readSource(c *Chart) {
	switch at := c.at; {
	case c.Repository != "":
		u := l.checkServer(at+".repository", c.Repository, "give its host an entry in registries, with a loginFile")
		if u != nil && u.Scheme == "http" && c.Digest == "" {
			l.problem(at+".repository", "use https, or add the chart's digest", "does not use TLS, so anyone on the way could change the chart")
		}
		if l.checkEncrypted(at+".repository", c.Repository); !chartName.MatchString(c.Reference) {
			l.problem(at+".chart", "write only its name, or leave out repository", "is not the name of a chart in a repository")
		}
	case ociReference.MatchString(c.Reference):
	case strings.HasSuffix(c.Reference, "gz") && !strings.Contains(c.Reference, "://"):
		l.readArchive(c)
		return
	default:
		l.problem(at+".chart", "write oci://HOST/PATH without a tag, a name beside repository, or a local .tgz file", "does not say where the chart is")
	}
	if !chartVersion.MatchString(c.Version) {
		l.problem(c.at+".version", "write one such as 1.2.3", "must be an exact version, or each new release would start an upgrade")
	}
}

func (l *loader) readArchive(c *Chart) {
	if c.Archive = l.readFile(c.at+".chart", c.Reference).Content; c.Archive == nil {
		return
	}
	if sum := chart.Digest(c.Archive); c.Digest != "" && c.Digest != sum {
		l.problem(c.at+".digest", "check where the archive is from", "%s has the digest %s", c.Reference, sum)
	} else if err := chart.CheckArchive(c.Archive, c.Version); err != nil {
		l.problem(c.at+".chart", "name a file that helm package or helm pull has written", "%s: %v", c.Reference, err)
	} else {
		c.Version, _ = chart.VersionOf(c.Archive) // which CheckArchive has read
	}
}

// readValues merges the files and then the entry's own values, as helm merges several --values.
func (l *loader) readValues(at string, w wire.Chart) []byte {
	all := map[string]any{}
	for i, name := range limited(l, at+".valuesFiles", w.ValuesFiles) {
		field := fmt.Sprintf("%s.valuesFiles[%d]", at, i)
		text := textfile.Decode(l.readFile(field, name).Content)
		values, err := decodeValues(text)
		if err != nil {
			l.problem(field, kubeadm.YAMLAdvice(text, err), "%s is not one YAML map of up to %d MiB", name, chart.MaxValues>>20)
		} else if text != nil && len(bytes.TrimSpace(text)) == 0 { // as after a failed decryption
			l.problem(field, "if the chart is to get its defaults, write {} into it", "%s is empty", name)
		}
		mergeValues(all, values)
	}
	mergeValues(all, w.Values)
	data, err := json.Marshal(all)
	if err != nil || len(data) > chart.MaxValues {
		l.problem(at+".values", "", "are more than %d MiB, or have a number that is not finite", chart.MaxValues>>20)
	}
	return data
}

// secondDocument matches content after a separator that follows content.
var secondDocument = regexp.MustCompile(`(?ms)^[^#\s%-].*^---.*^[^#\s.-]`)

func decodeValues(text []byte) (values map[string]any, err error) {
	if len(text) > chart.MaxValues || secondDocument.Match(text) {
		return nil, fmt.Errorf("not one document of up to %d bytes", chart.MaxValues)
	}
	data, err := toJSON(text)
	if err != nil {
		return nil, err
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	err = decoder.Decode(&values)
	return values, err
}

func mergeValues(into, from map[string]any) {
	for key, value := range from {
		inner, isMap := value.(map[string]any)
		if earlier, wasMap := into[key].(map[string]any); isMap && wasMap {
			mergeValues(earlier, inner)
		} else {
			into[key] = value
		}
	}
}
