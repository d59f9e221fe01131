package flagcheck

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/profile"
	"github.com/hactl/hactl/templates/staticpod"
)

// ProbesCheck is the name of the preflight check of JudgeProbes.
const ProbesCheck = "Probes"

// Machine is what a control plane has before a run. Each field may be nil.
type Machine struct {
	// Manifests are its static pods, with manual changes.
	Manifests []*corev1.Pod
	// Cluster is the configuration that its cluster has so far.
	Cluster *config.Cluster
	// Read returns a file of the machine, nil if that is not known.
	Read func(file string) []byte
}

// JudgeProbes finds settings with which a component starts, but fails the probes, so that the kubelet ends it minutes
// later, or never sees it ready. Only a new setting is a problem: a cluster that has it must stay manageable.
func (n *Node) JudgeProbes(m Machine) Findings {
	j := &judge{Node: n}
	for _, pod := range n.Pods {
		c := m.conflict(pod, pod)
		if c == nil {
			continue
		}
		report := j.problem
		switch now := m.manifest(pod.Name); {
		case now != nil && m.conflict(pod, now) == nil: // its probes were changed manually, and stay so
			continue
		case now != nil && m.conflict(now, now) != nil:
			report = j.warning
		case now != nil && m.had(pod, c.flag): // it was removed manually, and stays so
			continue
		case m.had(pod, c.flag):
			report = j.warning
		}
		at, _ := j.given(pod.Name, c.flag)
		if c.onlyReadiness {
			report(at, c.fix, "%s, so %s never becomes ready", c.why, pod.Name)
		} else {
			report(at, c.fix, "%s, so the kubelet ends %s every few minutes", c.why, pod.Name)
		}
	}
	return j.Findings
}

// NewServerProblems is JudgeProbes for the API server of a new cluster, where no machine can be asked. It
// returns nothing if patches may change the probes, or if init would not refuse the setting.
func NewServerProblems(c *config.Init, read func(file string) []byte) []config.Problem {
	if c.PatchesDir != "" || c.Node.Ignores(ProbesCheck) || slices.Contains(c.SkipPhases, "preflight") {
		return nil
	}
	server := staticpod.Pod{
		Name: apiServer, CPU: "0", Command: staticpod.Command(apiServer, nil, c.Cluster.APIServer.ExtraArgs),
		ProbeHost: c.Local.Address.String(), ProbePort: int32(c.Local.Port), LivePath: "/livez", ReadyPath: "/readyz", StartupPath: "/livez",
	}
	for _, v := range c.Cluster.APIServer.ExtraVolumes {
		server.Mounts = append(server.Mounts, staticpod.Mount{Name: v.Name, HostPath: v.HostPath, MountPath: v.MountPath})
	}
	n := &Node{Config: c, Pods: []*corev1.Pod{server.Object()}}
	return n.JudgeProbes(Machine{Read: read}).Problems
}

func (m Machine) manifest(name string) *corev1.Pod {
	for _, pod := range m.Manifests {
		if pod.Name == name {
			return pod
		}
	}
	return nil
}

// had reports whether the cluster's configuration gives the flag this value already.
func (m Machine) had(pod *corev1.Pod, flag string) bool {
	if m.Cluster == nil {
		return false
	}
	_, args := (&Node{Config: &config.Init{Cluster: *m.Cluster}}).arguments(pod.Name)
	arg, ok := config.LastArg(args, flag)
	return ok && arg.Value == flagOf(pod, flag)
}

// conflict is a flag with which a probe fails.
type conflict struct {
	flag, why, fix string
	// onlyReadiness says that the probes pass whose failure ends the container.
	onlyReadiness bool
}

// conflict compares the flags of one pod with the probes of another.
func (m Machine) conflict(flags, probes *corev1.Pod) *conflict {
	main := staticpod.Main(probes)
	for _, probe := range []*corev1.Probe{main.StartupProbe, main.LivenessProbe, main.ReadinessProbe} {
		if probe == nil || probe.HTTPGet == nil {
			continue
		}
		if c := m.probeConflict(flags, probe.HTTPGet, strconv.Itoa(staticpod.ProbePort(main, probe.HTTPGet))); c != nil {
			c.onlyReadiness = probe == main.ReadinessProbe
			return c
		}
	}
	return nil
}

func (m Machine) probeConflict(pod *corev1.Pod, probe *corev1.HTTPGetAction, port string) *conflict {
	listens, isSet := lastFlag(pod, "secure-port")
	isElsewhere := isSet && listens != port
	if isElsewhere && port == fixedProbePort(pod.Name) {
		return &conflict{flag: "secure-port", why: "secure-port is " + listens + ", but the probes ask port " + port,
			fix: "remove it, or give the probes that port in a patch of " + pod.Name + " (patches.directory)"}
	}
	if pod.Name != apiServer || isElsewhere {
		return nil
	}
	return m.serverConflict(pod, probe)
}

// fixedProbePort returns the port of a component whose probes do not follow its configuration, or "".
func fixedProbePort(component string) string {
	return map[string]string{controllerManager: "10257", scheduler: "10259"}[component]
}

func (m Machine) serverConflict(pod *corev1.Pod, probe *corev1.HTTPGetAction) *conflict {
	bound, _ := netip.ParseAddr(flagOf(pod, "bind-address"))
	if asked, err := netip.ParseAddr(probe.Host); err == nil && bound.IsLoopback() && !asked.IsLoopback() {
		return &conflict{flag: "bind-address", why: "bind-address is " + bound.String() + ", but the probes ask the node's address",
			fix: "remove it; other nodes need that address too"}
	}
	if len(probe.HTTPHeaders) > 0 { // they may have credentials
		return nil
	}
	if allowed, err := strconv.ParseBool(flagOf(pod, "anonymous-auth")); err == nil && !allowed {
		return &conflict{flag: "anonymous-auth", why: "anonymous-auth=false refuses the probes, which have no credentials",
			fix: "remove it: by default, RBAC shows anonymous users only health, version and cluster-info"}
	}
	inside := flagOf(pod, "authentication-config")
	file, _ := hostPath(pod, inside)
	path, _, _ := strings.Cut(probe.Path, "?")
	if inside != "" && file != "" && m.Read != nil && refusesAnonymous(m.Read(file), path) {
		return &conflict{flag: "authentication-config", why: file + " refuses the probes, which ask " + path + " without credentials",
			fix: "write there: " + profile.AnonymousSection}
	}
	return nil
}

// refusesAnonymous reports whether an AuthenticationConfiguration refuses requests without credentials for a path (KEP-4633).
func refusesAnonymous(content []byte, path string) bool {
	type condition struct{ Path string }
	var file struct {
		Anonymous *struct {
			Enabled    bool
			Conditions []condition
		}
	}
	if yaml.Unmarshal(content, &file) != nil || file.Anonymous == nil {
		return false
	}
	only := file.Anonymous.Conditions
	return !file.Anonymous.Enabled || len(only) > 0 && !slices.Contains(only, condition{path})
}
