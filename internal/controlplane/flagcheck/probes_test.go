package flagcheck_test

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/flagcheck"
	"github.com/hactl/hactl/templates/staticpod"
)

// probed returns a component's pod with its usual probes, and then the changes to each of them.
func probed(name string, args []config.Arg, changes ...func(*corev1.Probe)) *corev1.Pod {
	p := staticpod.Pod{
		Name: name, CPU: "1m", Command: staticpod.Command(name, map[string]string{"secure-port": "6443"}, args),
		Mounts:    []staticpod.Mount{{Name: "auth", HostPath: "/srv/auth", MountPath: "/auth"}},
		ProbeHost: "10.0.0.11", ProbePort: 6443, LivePath: "/livez", ReadyPath: "/readyz", StartupPath: "/livez",
	}
	if name == "kube-scheduler" {
		p.Command = staticpod.Command(name, nil, args)
		p.ProbePort = 10259
	}
	pod := p.Object()
	for _, change := range changes {
		change(pod.Spec.Containers[0].StartupProbe)
		change(pod.Spec.Containers[0].LivenessProbe)
		change(pod.Spec.Containers[0].ReadinessProbe)
	}
	return pod
}

func TestJudgeProbes(t *testing.T) {
	const server, refused, warned = "kube-apiserver", "refused", "warned"
	closed, fromFile := arg("anonymous-auth", "false"), arg("authentication-config", "/auth/config.yaml")
	withToken := func(p *corev1.Probe) {
		p.HTTPGet.HTTPHeaders = []corev1.HTTPHeader{{Name: "Authorization", Value: "Bearer x"}}
	}
	overTCP := func(p *corev1.Probe) { p.ProbeHandler = corev1.ProbeHandler{TCPSocket: &corev1.TCPSocketAction{}} }
	otherPort := func(p *corev1.Probe) { p.HTTPGet.Port = intstr.FromInt32(9000) }
	withQuery := func(p *corev1.Probe) { p.HTTPGet.Path = "/livez?exclude=etcd" }
	const onlyLive = "anonymous: {enabled: true, conditions: [{path: /livez}]}"
	hadIt := &config.Cluster{APIServer: config.Component{ExtraArgs: closed}}
	for name, c := range map[string]struct {
		pod, manifest *corev1.Pod
		before        *config.Cluster
		file, want    string
	}{
		"Defaults":         {pod: probed(server, nil)},
		"Closed":           {pod: probed(server, closed), want: refused},
		"OtherSpelling":    {pod: probed(server, arg("anonymous-auth", "False")), want: refused},
		"Open":             {pod: probed(server, arg("anonymous-auth", "true"))},
		"ProbesWithToken":  {pod: probed(server, closed, withToken)},
		"ProbesOverTCP":    {pod: probed(server, closed, overTCP)},
		"ProbesOfAProxy":   {pod: probed(server, closed, otherPort)},
		"Added":            {pod: probed(server, closed), manifest: probed(server, nil), before: &config.Cluster{}, want: refused},
		"Removed":          {pod: probed(server, nil), manifest: probed(server, closed), before: hadIt},
		"Stays":            {pod: probed(server, closed), manifest: probed(server, closed), want: warned},
		"EditedProbes":     {pod: probed(server, closed), manifest: probed(server, nil, withToken)},
		"RemovedManually":  {pod: probed(server, closed), manifest: probed(server, nil), before: hadIt},
		"JoinsOrIsLost":    {pod: probed(server, closed), before: hadIt, want: warned},
		"Loopback":         {pod: probed(server, arg("bind-address", "127.0.0.1")), want: refused},
		"AllAddresses":     {pod: probed(server, arg("bind-address", "0.0.0.0"))},
		"FileCloses":       {pod: probed(server, fromFile), file: "anonymous: {enabled: false}", want: refused},
		"FileLacksPath":    {pod: probed(server, fromFile), file: "anonymous: {enabled: true, conditions: [{path: /a}]}", want: refused},
		"FileHasPath":      {pod: probed(server, fromFile, withQuery), file: onlyLive},
		"FileLacksReadyz":  {pod: probed(server, fromFile), file: onlyLive, want: refused},
		"FileOpens":        {pod: probed(server, fromFile), file: "anonymous: {enabled: true}"},
		"FileSaysNothing":  {pod: probed(server, fromFile), file: "jwt: []"},
		"FileIsNotYAML":    {pod: probed(server, fromFile), file: "{"},
		"SchedulerPort":    {pod: probed("kube-scheduler", arg("secure-port", "9000")), want: refused},
		"SchedulerPatched": {pod: probed("kube-scheduler", arg("secure-port", "9000"), otherPort)},
	} {
		t.Run(name, func(t *testing.T) {
			m := flagcheck.Machine{Cluster: c.before, Read: func(file string) []byte {
				return map[string][]byte{"/srv/auth/config.yaml": []byte(c.file)}[file]
			}}
			if c.manifest != nil {
				m.Manifests = []*corev1.Pod{c.manifest}
			}
			n := &flagcheck.Node{Config: config.NewInit(), Pods: []*corev1.Pod{c.pod}}
			found := n.JudgeProbes(m)
			if got := strings.Repeat(refused, len(found.Problems)) + strings.Repeat(warned, len(found.Warnings)); got != c.want {
				t.Errorf("got %+v, want %q", found, c.want)
			}
		})
	}
}
