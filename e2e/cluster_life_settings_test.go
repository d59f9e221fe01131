//go:build linux && e2e

package e2e

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/nodes"
	"github.com/hactl/hactl/internal/testing/lifetest"
)

// processSettings are the flags of each program that runs on a host, and the kubelet's configuration.
// The host's own name and address are replaced, so that hosts can be compared.
type processSettings map[string]map[string]string

func (l *lifeLab) readSettings(t *testing.T) map[string]processSettings {
	all := map[string]processSettings{}
	for _, n := range l.hosts(lifetest.ControlPlane, lifetest.Worker, lifetest.Etcd) {
		settings := processSettings{}
		anonymous := strings.NewReplacer(l.address(n.Name()), "ADDRESS", n.Name(), "NAME")
		for line := range strings.Lines(must(t, n, "ps", "-ww", "-o", "comm=,args=", "-C", "kube-apiserver,kube-controller,kube-scheduler,etcd,kubelet")) {
			words := strings.Fields(anonymous.Replace(line))
			flags := map[string]string{}
			for _, word := range words[2:] {
				name, value, _ := strings.Cut(strings.TrimPrefix(word, "--"), "=")
				flags[name] = value
			}
			settings[words[0]] = flags
		}
		if n.Role() != nodes.EtcdHost {
			var answer struct{ KubeletConfig map[string]json.RawMessage }
			configuration := kubectl(t, l.plane(), "get", "--raw", "/api/v1/nodes/"+n.Name()+"/proxy/configz")
			fatalIf(t, json.Unmarshal([]byte(anonymous.Replace(configuration)), &answer))
			for field, value := range answer.KubeletConfig {
				settings["kubelet"][field] = string(value)
			}
		}
		all[n.Name()] = settings
	}
	return all
}

// byHost matches the settings that follow from the hosts, and from how each one has joined.
var byHost = regexp.MustCompile(`^(etcd initial-cluster.*|kube-apiserver etcd-servers|kubelet (node-ip|hostname-override))$`)

// namedSettings matches, for an operation, what it is meant to change.
var namedSettings = map[string]*regexp.Regexp{
	lifetest.WidenPods:        regexp.MustCompile(` cluster-cidr$`),
	lifetest.ChangeFlag:       regexp.MustCompile(`^kube-apiserver event-ttl$`),
	lifetest.SwitchEncryption: regexp.MustCompile(`^kube-apiserver encryption-provider-config`),
	lifetest.MoveEtcd:         regexp.MustCompile(`^(kube-apiserver etcd-(ca|cert|key)file|etcd (.*-file|.*-urls|data-dir))$`),
	lifetest.SwitchProfile: regexp.MustCompile(` (profiling|terminated-pod-gc-threshold|encryption-provider-config.*|audit-.*|.*admission-.*|` +
		`authentication-config|kubelet-certificate-authority|service-account-extend-token-expiration|tls-cipher-suites|` +
		`tls(CipherSuites|CertFile|PrivateKeyFile)|serverTLSBootstrap|podPidsLimit|seccompDefault)$`),
}

// keptSettings checks that the processes have the file's settings, and that a step has changed no others.
// The first step of a continued life has nothing to compare with.
func (l *lifeLab) keptSettings(t *testing.T, step lifetest.Step) {
	before := l.settings
	l.settings = l.readSettings(t)
	named := namedSettings[step.Operation]
	for host, settings := range l.settings {
		for program, flags := range settings {
			earlier := earlierFlags(before, host, program)
			names := maps.Clone(flags)
			maps.Copy(names, earlier)
			for _, name := range slices.Sorted(maps.Keys(names)) {
				setting := program + " " + name
				expected := byHost.MatchString(setting) || named != nil && named.MatchString(setting)
				if !expected && before != nil && flags[name] != earlier[name] {
					t.Errorf("%s: %s was %q, and is %q", host, setting, earlier[name], flags[name])
				}
			}
		}
	}
	for _, host := range l.now.Named(lifetest.ControlPlane) {
		flags := l.settings[host]["kube-apiserver"]
		audits, hasKeys := flags["audit-log-path"] != "", flags["encryption-provider-config"] != ""
		if flags["event-ttl"] != l.now.EventTTL() || audits != l.now.Hardened || l.now.Encrypted && !hasKeys {
			t.Errorf("the API server of %s does not have the file's settings: %v", host, flags)
		}
	}
	for _, host := range l.now.Named(l.now.MemberRole()) {
		if quota := l.settings[host]["etcd"]["quota-backend-bytes"]; quota != lifetest.Quota {
			t.Errorf("the member on %s has the quota %q", host, quota)
		}
	}
}

// earlierFlags returns those that a program had on a host. If it is new there, they are those of another
// host, with the same role if there is one.
func earlierFlags(before map[string]processSettings, host, program string) map[string]string {
	role, _, _ := strings.Cut(host, "-")
	for _, prefix := range []string{host, role, ""} {
		for _, other := range slices.Sorted(maps.Keys(before)) {
			if flags := before[other][program]; flags != nil && strings.HasPrefix(other, prefix) {
				return flags
			}
		}
	}
	return nil
}
