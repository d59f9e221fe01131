// Package profile turns config.ProfileHardened into ordinary settings of a cluster. They are
// stored like the user's own, so kubeadm's joins and upgrades keep them. Numbers in comments
// are checks of the CIS Kubernetes Benchmark 1.12.
package profile

import (
	"cmp"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
)

const (
	auditPolicyFlag    = "audit-policy-file"
	auditLogFlag       = "audit-log-path"
	admissionFlag      = "admission-control-config-file"
	pluginsFlag        = "enable-admission-plugins"
	authenticationFlag = "authentication-config"
	anonymousFlag      = "anonymous-auth"
	kubeletCAFlag      = "kubelet-certificate-authority"

	rateLimitPlugin       = "EventRateLimit"
	podPidsLimit    int64 = 4096
	// anonymousPathsSince is the first release that can limit anonymous requests to some
	// paths without a feature gate (KEP-4633).
	anonymousPathsSince = "v1.32.0"
)

// ciphers are the suites of TLS 1.2 with forward secrecy and authenticated encryption.
func ciphers() []string {
	return []string{
		"TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
		"TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
		"TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305", "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305",
	}
}

func arg(name, value string) config.Arg { return config.Arg{Name: name, Value: value} }

func auditArgs() []config.Arg { // 1.2.16 to 1.2.19, 3.2.1
	return []config.Arg{
		arg(auditPolicyFlag, auditPolicyFile), arg(auditLogFlag, LogDir+"/audit.log"),
		arg("audit-log-maxage", "30"), arg("audit-log-maxbackup", "10"), arg("audit-log-maxsize", "100"),
	}
}

func serverArgs() []config.Arg {
	return []config.Arg{
		arg("tls-cipher-suites", strings.Join(ciphers(), ",")),  // 1.2.29
		arg("service-account-extend-token-expiration", "false"), // 1.2.30
	}
}

func podGCArg() config.Arg { return arg("terminated-pod-gc-threshold", "1000") } // 1.3.1

func kubeletCAArg(c *config.Cluster) config.Arg { // 1.2.5
	return arg(kubeletCAFlag, path.Join(c.CertificatesDir, "ca.crt"))
}

// pluginsArg leaves out the plugins with which the API server would not start: those that the
// user disables, and EventRateLimit if the user's admission file replaces its limits.
func pluginsArg(server *config.Component) config.Arg { // 1.2.3, 1.2.9
	omitted := strings.Split(value(server, "disable-admission-plugins"), ",")
	if overrides(server, arg(admissionFlag, admissionFile)) {
		omitted = append(omitted, rateLimitPlugin)
	}
	plugins := slices.DeleteFunc([]string{"NodeRestriction", "DenyServiceExternalIPs", rateLimitPlugin},
		func(name string) bool { return slices.Contains(omitted, name) })
	return arg(pluginsFlag, strings.Join(plugins, ","))
}

// Add gives a hardened cluster the profile's settings, except where it has its own. It does not
// change other clusters. C has its defaults and a resolved version, and may share its slices.
func Add(c *config.Cluster) {
	if !c.Hardened() {
		return
	}
	// Otherwise a bootstrap token would suffice for the serving certificate of any node.
	c.NodeIdentity = cmp.Or(c.NodeIdentity, config.IdentityStrict)
	server := &c.APIServer
	for _, component := range []*config.Component{server, &c.ControllerManager, &c.Scheduler} {
		addArgs(component, arg("profiling", "false")) // 1.2.15, 1.3.2, 1.4.1
	}
	addArgs(&c.ControllerManager, podGCArg())
	addArgs(server, auditArgs()...)
	addArgs(server, serverArgs()...)
	addArgs(server, pluginsArg(server))
	if strings.Contains(value(server, pluginsFlag), rateLimitPlugin) {
		addArgs(server, arg(admissionFlag, admissionFile))
	}
	if authentication := arg(authenticationFlag, authenticationFile); canLimitAnonymous(c) { // 1.2.1
		addArgs(server, authentication)
	} else {
		removeArgs(server, authentication)
	}
	addKubelet(c)
	syncVolumes(server)
}

func addKubelet(c *config.Cluster) {
	k := &c.Kubelet
	c.KubeletGiven = true // kubeadm regenerates a configuration that is marked as its default
	if k.TLSCertFile == "" && !overrides(&c.APIServer, kubeletCAArg(c)) {
		k.ServerTLSBootstrap = true // 4.2.9, 4.2.11
		addArgs(&c.APIServer, kubeletCAArg(c))
	}
	if len(k.TLSCipherSuites) == 0 {
		k.TLSCipherSuites = ciphers() // 4.2.12
	}
	k.PodPidsLimit = cmp.Or(k.PodPidsLimit, new(podPidsLimit)) // 4.2.13
	k.SeccompDefault = cmp.Or(k.SeccompDefault, new(true))     // 4.2.14
}

// canLimitAnonymous reports whether the API server starts with the profile's authentication file.
func canLimitAnonymous(c *config.Cluster) bool {
	excluded := slices.ContainsFunc(c.APIServer.ExtraArgs, func(a config.Arg) bool { return isAnonymousAuth(a) || isOIDC(a) })
	return !excluded && knowsAnonymousPaths(c)
}

func knowsAnonymousPaths(c *config.Cluster) bool {
	return !release.Older(release.Nearest(cmp.Or(c.Emulated(), c.Version)).Version, anonymousPathsSince)
}

// Follow adjusts to, the next configuration of a running cluster, to its profile.
func Follow(from, to *config.Cluster) {
	if from.Hardened() && !to.Hardened() {
		remove(to)
	}
	// A cluster that was hardened before v1.32 must ask for the authentication file: its version
	// rises with the first control plane, and the others would not start with that file.
	lacks := func(c *config.Cluster) bool {
		_, given := config.LastArg(c.APIServer.ExtraArgs, authenticationFlag)
		return !given
	}
	upgraded := from.Hardened() && canLimitAnonymous(from) && lacks(from) && lacks(to)
	if Add(to); upgraded {
		removeArgs(&to.APIServer, arg(authenticationFlag, authenticationFile))
		syncVolumes(&to.APIServer)
	}
	if to.Hardened() {
		keepOrder(&to.APIServer, from.APIServer)
		keepOrder(&to.ControllerManager, from.ControllerManager)
	}
}

// remove takes out the settings that have the profile's values. Profiling stays off, as in
// any new cluster, and an audit log stays if it has the user's policy.
func remove(c *config.Cluster) {
	server, k := &c.APIServer, &c.Kubelet
	if value(server, auditPolicyFlag) == auditPolicyFile {
		removeArgs(server, auditArgs()...)
	}
	removeArgs(&c.ControllerManager, podGCArg())
	removeArgs(server, serverArgs()...)
	removeArgs(server, pluginsArg(server), arg(authenticationFlag, authenticationFile))
	if !strings.Contains(value(server, pluginsFlag), rateLimitPlugin) {
		removeArgs(server, arg(admissionFlag, admissionFile))
	}
	if k.TLSCertFile == "" && (VerifiesKubelets(c) || value(server, kubeletCAFlag) == "") {
		k.ServerTLSBootstrap = false
		removeArgs(server, kubeletCAArg(c))
	}
	if slices.Equal(k.TLSCipherSuites, ciphers()) {
		k.TLSCipherSuites = nil
	}
	if k.PodPidsLimit != nil && *k.PodPidsLimit == podPidsLimit {
		k.PodPidsLimit = nil
	}
	if k.SeccompDefault != nil && *k.SeccompDefault {
		k.SeccompDefault = nil
	}
	syncVolumes(server)
}

// VerifiesKubelets reports whether the API servers accept only kubelets with a certificate of the
// cluster's CA.
func VerifiesKubelets(c *config.Cluster) bool {
	return value(&c.APIServer, kubeletCAFlag) == kubeletCAArg(c).Value
}

func logVolume() config.HostPathMount {
	return config.HostPathMount{Name: "hactl-audit-log", HostPath: LogDir, MountPath: LogDir, PathType: corev1.HostPathDirectoryOrCreate}
}

// syncVolumes mounts each of the profile's directories if an argument needs it and no volume of
// the user provides it.
func syncVolumes(server *config.Component) {
	files := config.HostPathMount{
		Name: "hactl-hardening", HostPath: Dir, MountPath: Dir, ReadOnly: true, PathType: corev1.HostPathDirectoryOrCreate,
	}
	for _, v := range []config.HostPathMount{files, logVolume()} {
		needed := slices.ContainsFunc(server.ExtraArgs, func(a config.Arg) bool { return path.Dir(a.Value) == v.MountPath })
		provided := slices.ContainsFunc(server.ExtraVolumes, func(other config.HostPathMount) bool {
			at := path.Clean(other.MountPath)
			holdsLog := !v.ReadOnly && !other.ReadOnly && strings.HasPrefix(v.MountPath, at+"/")
			return other.Name == v.Name || at == v.MountPath || holdsLog
		})
		if !needed {
			server.ExtraVolumes = without(server.ExtraVolumes, v)
		} else if !provided {
			server.ExtraVolumes = append(slices.Clip(server.ExtraVolumes), v)
		}
	}
}
