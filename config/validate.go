package config

import (
	"encoding/hex"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/validate/content"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/hactl/hactl/config/release"
)

// Shapes that kubeadm v1.37 requires (util/version.go; cluster-bootstrap
// token/api; distribution/reference v0.6 for image names).
var (
	tokenShape      = expression(`^([a-z0-9]{6})\.([a-z0-9]{16})$`)
	groupShape      = expression(`^system:bootstrappers:[a-z0-9:-]{0,255}[a-z0-9]$`)
	versionShape    = expression(`^v(0|[1-9]\d*)\.(0|[1-9]\d*)\.(0|[1-9]\d*)([-\w.+]*)?$`)
	labelShape      = expression(`^(latest|stable)(-[1-9](\.[1-9](\d)?)?)?$`)
	repositoryShape = expression(`^(([a-zA-Z0-9]|[a-zA-Z0-9][a-zA-Z0-9-]*[a-zA-Z0-9])(\.([a-zA-Z0-9]|[a-zA-Z0-9][a-zA-Z0-9-]*[a-zA-Z0-9]))*|\[[a-fA-F0-9:]+\])(:[0-9]+)?(/[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*)*$`)
)

// expression compiles a regular expression when it is first used: most commands use none.
func expression(text string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(text) })
}

const nameFix = "use lower-case letters, digits, '-' and '.'"

// The valid values of fields.
var (
	algorithms = []string{"RSA-2048", "RSA-3072", "RSA-4096", "ECDSA-P256", "ECDSA-P384"}
	usages     = []string{"signing", "authentication"}
	policies   = []corev1.PullPolicy{corev1.PullAlways, corev1.PullIfNotPresent, corev1.PullNever}
	effects    = []corev1.TaintEffect{corev1.TaintEffectNoSchedule, corev1.TaintEffectPreferNoSchedule, corev1.TaintEffectNoExecute}
	pathTypes  = []corev1.HostPathType{
		corev1.HostPathDirectoryOrCreate, corev1.HostPathDirectory, corev1.HostPathFileOrCreate,
		corev1.HostPathFile, corev1.HostPathSocket, corev1.HostPathCharDev, corev1.HostPathBlockDev,
	}
)

// Validate returns every problem of a configuration that has its defaults,
// nil if it has none. Fields that Resolve sets may be unset.
func (c *Init) Validate() []Problem {
	v := &validator{}
	v.cluster(&c.Cluster)
	v.node(&c.Node)
	v.local("localAPIEndpoint", c.Local)
	v.balancing(c)
	for i, t := range c.Tokens {
		v.token(fmt.Sprintf("bootstrapTokens[%d]", i), t)
	}
	v.certificateKey("certificateKey", c.CertificateKey, "generate one with: hactl certs certificate-key")
	return v.problems
}

// Validate returns every problem of a cluster's configuration that has its
// defaults.
func (c *Cluster) Validate() []Problem {
	v := &validator{}
	v.cluster(c)
	return v.problems
}

// ValidateToken returns the problems of one token.
func ValidateToken(t Token) []Problem {
	v := &validator{}
	v.token("token", t)
	return v.problems
}

type validator struct{ problems []Problem }

func (v *validator) add(path, fix, format string, args ...any) {
	v.problems = append(v.problems, Problem{Path: path, What: fmt.Sprintf(format, args...), Fix: fix})
}

func (v *validator) cluster(c *Cluster) {
	v.version("kubernetesVersion", c.Version)
	v.networking(c)
	v.absolute("certificatesDir", c.CertificatesDir)
	v.repository("imageRepository", c.ImageRepository)
	v.repository("dns.imageRepository", c.DNS.ImageRepository)
	v.algorithms(c)
	if c.NodeIdentity != "" {
		oneOf(v, "nodeIdentity", c.NodeIdentity, []string{IdentityCheck, IdentityStrict})
	}
	if c.Profile != "" {
		oneOf(v, "profile", c.Profile, []Profile{ProfileDefault, ProfileHardened})
	}
	v.failover(c.Failover)
	v.memoryRequests(c.MemoryRequests)
	v.positive("certificateValidityPeriod", c.CertificateValidity)
	v.positive("caCertificateValidityPeriod", c.CAValidity)
	v.gates(c)
	v.sans("apiServer.certSANs", c.APIServerSANs)
	v.etcd(c.Etcd)
	v.apiBalancer(c.APIBalancer)
	v.datastore(c)
	v.component("apiServer", c.APIServer)
	v.component("controllerManager", c.ControllerManager)
	v.component("scheduler", c.Scheduler)
}

func (v *validator) version(field, s string) {
	if labelShape().MatchString(s) {
		return
	}
	if strings.HasPrefix(s, "ci/") {
		v.add(field, "write a release, such as "+release.Default().Version, "%q is a test build; hactl only installs releases", s)
		return
	}
	if !isVersion(s) {
		v.add(field, "write it as "+release.Default().Version+", or a label such as stable-1", "%q is not a version", s)
	}
}

func isVersion(s string) bool {
	_, err := version.ParseSemantic(s)
	return err == nil && versionShape().MatchString(s)
}

// Installable returns an error unless s is a release of a minor version that
// this hactl installs.
func Installable(s string) error {
	if !isVersion(s) {
		return fmt.Errorf("%.40q is not a version", s)
	}
	if _, known := release.Of(s); !known {
		return fmt.Errorf("this hactl cannot install %s", s)
	}
	return nil
}

// gates refuses the feature gates that the kubeadm of the cluster's version refuses, and
// says what replaced them. The gates of a version that hactl does not know all pass.
func (v *validator) gates(c *Cluster) {
	if release.TooOld(c.Version) || release.TooNew(c.Version) {
		return
	}
	r := release.Nearest(c.Version)
	for _, name := range sortedKeys(c.FeatureGates) {
		field := "featureGates." + name
		switch {
		case r.Accepts(name, c.FeatureGates[name]):
		case r.Accepts(name, true):
			v.add(field, "remove it", "cannot be disabled in v%s", r.Minor())
		case name == release.ECDSA:
			v.add(field, "use encryptionAlgorithm: ECDSA-P256", "is not a feature gate any longer")
		case r.Enabled(name, nil), name == "IPv6DualStack", name == "UnversionedKubeletConfigMap":
			v.add(field, "remove it", "is not a feature gate any longer; what it enabled is always on")
		case slices.ContainsFunc(release.All(), func(other release.Release) bool { return other.Accepts(name, true) }):
			v.add(field, "remove it", "is not a feature gate in v%s", r.Minor())
		default:
			v.add(field, "set the feature gates of a component in its extraArgs, as feature-gates", "is not a feature gate of hactl")
		}
	}
}

func (v *validator) component(path string, c Component) {
	v.args(path+".extraArgs", c.ExtraArgs)
	v.envs(path+".extraEnvs", c.ExtraEnvs)
	for i, m := range c.ExtraVolumes {
		at := fmt.Sprintf("%s.extraVolumes[%d].", path, i)
		if len(validation.IsDNS1123Label(m.Name)) > 0 {
			v.add(at+"name", "use lower-case letters, digits and '-'", "%q cannot be the name of a volume", m.Name)
		}
		v.absolute(at+"hostPath", m.HostPath)
		v.absolute(at+"mountPath", m.MountPath)
		if m.PathType != corev1.HostPathUnset {
			oneOf(v, at+"pathType", m.PathType, pathTypes)
		}
	}
}

func (v *validator) args(path string, args []Arg) {
	for i, a := range args {
		at := fmt.Sprintf("%s[%d]", path, i)
		if a.Name == "" {
			v.add(at+".name", "", "is empty")
		} else if strings.HasPrefix(a.Name, "-") {
			v.add(at+".name", "write "+strings.TrimLeft(a.Name, "- "), "%q: names are written without dashes", a.Name)
		}
		if a.Merge != MergeReplace && a.Merge != MergeAppend && a.Merge != MergePrepend {
			v.add(at+".mergeMethod", "use append or prepend, or leave it out to replace", "%q is not known", a.Merge)
		}
	}
}

func (v *validator) envs(path string, envs []corev1.EnvVar) {
	for i, e := range envs {
		at := fmt.Sprintf("%s[%d]", path, i)
		if e.Name == "" || strings.ContainsAny(e.Name, "= ") {
			v.add(at+".name", "", "%q is not the name of an environment variable", e.Name)
		}
		if e.Value != "" && e.ValueFrom != nil {
			v.add(at+".valueFrom", "remove one of them", "is set together with value")
		}
	}
}

func (v *validator) node(n *Node) {
	if n.Name != "" && len(validation.IsDNS1123Subdomain(n.Name)) > 0 {
		v.add("nodeRegistration.name", nameFix, "%q cannot be a node name", n.Name)
	}
	v.nodeNameLength("nodeRegistration.name", n.Name)
	for i, a := range n.KubeletArgs {
		if a.Name == "hostname-override" {
			v.nodeNameLength(fmt.Sprintf("nodeRegistration.kubeletExtraArgs[%d].value", i), a.Value)
		}
	}
	v.socket("nodeRegistration.criSocket", n.CRISocket)
	v.args("nodeRegistration.kubeletExtraArgs", n.KubeletArgs)
	v.policy("nodeRegistration.imagePullPolicy", n.PullPolicy)
	v.ignored("nodeRegistration.ignorePreflightErrors", n.IgnorePreflight)
	for i, t := range n.Taints {
		at := fmt.Sprintf("nodeRegistration.taints[%d]", i)
		if len(content.IsLabelKey(t.Key)) > 0 {
			v.add(at+".key", "write it as example.com/dedicated", "%q cannot be the key of a taint", t.Key)
		}
		oneOf(v, at+".effect", t.Effect, effects)
	}
}

// nodeNameLength refuses a name that the kubelet cannot write into the label
// kubernetes.io/hostname.
func (v *validator) nodeNameLength(field, name string) {
	if len(name) > content.LabelValueMaxLength {
		v.add(field, "choose a shorter name, with --node-name or nodeRegistration.name",
			"%q has %d characters; the kubelet writes it into the label kubernetes.io/hostname, which takes %d, so the Node is refused",
			name, len(name), content.LabelValueMaxLength)
	}
}

func (v *validator) socket(field, s string) {
	if s != "" && !strings.HasPrefix(s, "unix:///") {
		v.add(field, "write it as unix:///path/to/socket", "%q is not a socket URL", s)
	}
}

func (v *validator) policy(field string, p corev1.PullPolicy) {
	if p != "" {
		oneOf(v, field, p, policies)
	}
}

// ignored refuses "all" together with other names.
func (v *validator) ignored(field string, names []string) {
	for i, name := range names {
		alone := !slices.ContainsFunc(names, func(n string) bool { return !strings.EqualFold(n, "all") })
		if strings.EqualFold(name, "all") && !alone {
			v.add(fmt.Sprintf("%s[%d]", field, i), "write only all, or only the names", "all is listed together with names of checks")
		}
	}
}

func (v *validator) token(path string, t Token) {
	v.tokenValue(path+".token", t.Value, "generate one with: hactl token generate")
	if t.TTL < 0 {
		v.add(path+".ttl", "0s means that it never expires", "%s is negative", t.TTL)
	}
	for i, u := range t.Usages {
		oneOf(v, fmt.Sprintf("%s.usages[%d]", path, i), u, usages)
	}
	for i, g := range t.Groups {
		if !groupShape().MatchString(g) {
			v.add(fmt.Sprintf("%s.groups[%d]", path, i), "write it as system:bootstrappers:my-nodes", "%q is not a group of bootstrap tokens", g)
		}
	}
	if len(t.Groups) > 0 && len(t.Usages) > 0 && !slices.Contains(t.Usages, "authentication") {
		v.add(path+".usages", "add authentication", "a token with groups needs the usage authentication")
	}
}

// SplitToken returns the ID and the secret of a bootstrap token. Ok is false if
// the value does not have the shape of one.
func SplitToken(value Secret) (id, secret string, ok bool) {
	parts := tokenShape().FindStringSubmatch(value.Reveal())
	if parts == nil {
		return "", "", false
	}
	return parts[1], parts[2], true
}

// tokenValue checks the form of a token; fix says where to get one.
func (v *validator) tokenValue(field string, s Secret, fix string) {
	if s != "" && !tokenShape().MatchString(s.Reveal()) {
		v.add(field, fix, "does not have the form of a token: 6 and 16 lower-case letters or digits, separated by a dot")
	}
}

// certificateKey checks the form of a certificate key; fix says where to get one.
func (v *validator) certificateKey(path string, key Secret, fix string) {
	if key == "" {
		return
	}
	if raw, err := hex.DecodeString(key.Reveal()); err != nil || len(raw) != 32 {
		v.add(path, fix, "is not 64 hexadecimal digits (an AES-256 key)")
	}
}

func (v *validator) absolute(field, p string) {
	if !path.IsAbs(p) {
		v.add(field, "", "%q is not an absolute path", p)
	}
}

func (v *validator) positive(field string, d time.Duration) {
	if d <= 0 {
		v.add(field, "", "%s is not longer than zero", d)
	}
}

func (v *validator) repository(field, s string) {
	if s == "" || repositoryShape().MatchString(s) {
		return
	}
	fix := "write it as registry.example.com/path"
	if _, rest, ok := strings.Cut(s, "://"); ok {
		fix = "remove the scheme: " + rest
	} else if strings.HasSuffix(s, "/") {
		fix = "remove the slash at the end"
	}
	v.add(field, fix, "%q is not an image repository", s)
}

// oneOf refuses a value that is not in the list.
func (v *validator) apiBalancer(value string) {
	if value != "" {
		oneOf(v, "apiBalancer", value, balancers)
	}
}

func oneOf[T ~string](v *validator, field string, value T, list []T) {
	if slices.Contains(list, value) {
		return
	}
	words := make([]string, len(list))
	for i, s := range list {
		words[i] = string(s)
	}
	v.add(field, "use one of "+strings.Join(words, ", "), "%q is not known", value)
}
