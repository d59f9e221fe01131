package cluster_test

import (
	"bytes"
	"context"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func (s *site) setPlaneDefaults(fields string) {
	s.file += "---\n{apiVersion: kubeadm.k8s.io/v1beta4, kind: InitConfiguration, " + fields + "}\n"
}

// imagePullsOf creates the cluster, and returns the commands with which a host has pulled images.
func (s *site) imagePullsOf(host string) (pulls []string) {
	s.Helper()
	s.Before = func(m *clustertest.Machine, line string) error {
		if m.Hostname == host && strings.HasPrefix(line, "hactl config images pull") {
			pulls = append(pulls, line)
		}
		return nil
	}
	s.apply().exits(0)
	return pulls
}

func TestNewHostPullsImagesOnlyIfItMay(t *testing.T) {
	for policy, pulls := range map[string]bool{"IfNotPresent": true, "Never": false} {
		simulate(t, "stacked", func(s *site) {
			s.setPlaneDefaults("nodeRegistration: {imagePullPolicy: " + policy + "}")
			equal(s, "cp-2 pulls with "+policy, pulls, len(s.imagePullsOf("cp-2")) > 0)
		})
	}
}

func TestNewHostPullsIntoItsOwnRuntime(t *testing.T) {
	const socket = "unix:///run/crio/crio.sock"
	simulate(t, "stacked", func(s *site) {
		s.edit("name: worker-1,", "name: worker-1, nodeRegistration: {criSocket: '"+socket+"'},")
		pulls := s.imagePullsOf("worker-1")
		equal(s, "pulls", 1, len(pulls))
		equal(s, "images", 2, strings.Count(pulls[0], "--image="))
		equal(s, "it names the socket", true, strings.Contains(pulls[0], "--cri-socket "+socket))
	})
}

func TestNewHostThatSkipsItsPreflightMayBeSmall(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.input()
		s.Machines["cp-1"].Resources = nodeinfo.Resources{CPUs: 1, MemoryMiB: 960}
		s.apply().exits(faults.CodePreflight, "memory: 960").unchanged()
		s.setPlaneDefaults("skipPhases: [preflight]")
		s.apply().exits(0)
	})
}

func TestClockOfANewHost(t *testing.T) {
	for _, c := range []struct {
		host    string
		ahead   time.Duration
		code    faults.Code
		isNamed bool
	}{
		{"cp-2", 3 * time.Second, 0, false},
		{"cp-2", 30 * time.Second, 0, true},
		{"worker-1", 2 * time.Minute, 0, true},
		{"worker-1", -10 * time.Minute, faults.CodePreflight, true},
	} {
		simulate(t, "stacked", func(s *site) {
			s.input()
			s.Machines[c.host].ClockAhead = c.ahead
			seen := s.plan().exits(c.code)
			equal(s, "a difference of "+c.ahead.String()+" is named", c.isNamed, strings.Contains(seen.text, c.host+": its clock differs"))
		})
	}
}

func TestNewHostWithALeftoverKubeletGetsTheClusters(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.add("worker-2", "worker")
		s.input()
		s.Machines["worker-2"].Kubelet.Installed = "v1.36.5"
		var atJoin string
		s.After = func(change string) {
			if strings.HasPrefix(change, "worker-2: hactl join") {
				atJoin = s.Machines["worker-2"].Kubelet.Running
			}
		}
		s.apply().exits(0)
		equal(s, "the kubelet with which it joins", "v1.37.1", atJoin)
	})
}

func TestALeftoverKubeletIsNeitherUpgradedNorADowngrade(t *testing.T) {
	for _, leftover := range []string{"v1.36.5", "v1.37.9"} {
		simulate(t, "stacked", func(s *site) {
			s.apply().exits(0)
			s.add("worker-2", "worker")
			s.input()
			s.Machines["worker-2"].Kubelet.Installed = leftover
			s.plan().exits(0, "worker-2").lacks("downgrade", "node drain worker-2", "upgrade node")
		})
	}
}

func TestClockOfTheHostThatReplacesTheOnlyControlPlane(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		for _, name := range []string{"cp-2", "cp-3", "worker-1"} {
			s.file = withoutLine(s.file, "name: "+name)
		}
		s.apply().exits(0)
		s.markAbsent("cp-1")
		s.add("cp-4", "control-plane")
		s.input()
		s.Machines["cp-4"].ClockAhead = time.Hour
		s.plan().exits(faults.CodePreflight, "cp-4: its clock differs")
	})
}

func TestNewHostsInstallWhatTheFileNames(t *testing.T) {
	const mirror = "https://images.example.com"
	simulate(t, "stacked", func(s *site) {
		s.set("Hosts", `software: {containerd: v2.3.1, flannel: v0.28.9, registryMirror: "`+mirror+`"}`)
		s.After = func(change string) {
			host, line, _ := strings.Cut(change, ": hactl ")
			if strings.HasPrefix(line, "node prepare --role") && s.Machines[host].Settings.RegistryMirror != mirror {
				t.Errorf("%s has pulled its first images without the mirror", host)
			}
		}
		s.apply().exits(0).neverRan("node update")
		equal(s, "flannel", "v0.28.9", s.Flannel)
		equal(s, "containerd", "v2.3.1", s.Machines["worker-1"].Software[nodeinfo.Containerd].Version)
	})
}

func TestEvenNumberOfMembersIsMutedOnlyOnTheWay(t *testing.T) {
	for further, want := range map[string]string{"": nodeinfo.WarnEvenMembers, "cp-4": ""} {
		simulate(t, "stacked", func(s *site) {
			if further != "" {
				s.add(further, "control-plane")
			}
			r, err := cluster.Plan(s.Context(), s.input())
			noError(s, err)
			var muted []string
			for _, stage := range r.Stages {
				for _, task := range stage.Tasks {
					if stage.Name == "join" && task.Host == "cp-2" {
						muted = append(muted, task.Steps[0].Mute)
					}
				}
			}
			equal(s, "what the join of cp-2 mutes", []string{want}, muted)
		})
	}
}

// uploadedCertificates is a connection whose status says that the cluster has uploaded certificates.
type uploadedCertificates struct {
	remote.Dialer
	remote.Conn
}

func (u uploadedCertificates) Dial(ctx context.Context, destination string) (_ remote.Conn, err error) {
	u.Conn, err = u.Dialer.Dial(ctx, destination)
	return u, err
}

func (u uploadedCertificates) Run(ctx context.Context, c remote.Command) (int, error) {
	if !slices.Contains(c.Argv, "status") {
		return u.Conn.Run(ctx, c)
	}
	var answer bytes.Buffer
	out := c.Stdout
	c.Stdout = &answer
	code, err := u.Conn.Run(ctx, c)
	if err == nil {
		_, err = io.WriteString(out, strings.Replace(answer.String(), `"there":false`, `"there":true`, 1))
	}
	return code, err
}

func TestNewControlPlaneEndsTheEarlierCertificateKey(t *testing.T) {
	const warning = "the uploaded certificates get a new key"
	simulate(t, "stacked", func(s *site) {
		planWithUpload := func() outcome {
			in := s.input()
			in.Access.Dialer = uploadedCertificates{Dialer: in.Access.Dialer}
			return s.saw(cluster.Plan(s.Context(), in))
		}
		s.apply().exits(0)
		s.add("worker-2", "worker")
		planWithUpload().exits(0).lacks(warning)
		s.add("cp-4", "control-plane")
		planWithUpload().exits(0, warning)
		s.plan().exits(0).lacks(warning)
	})
}

func TestNewWorkerGetsABalancerOnlyWhereKubeProxyExpectsOne(t *testing.T) {
	for server, port := range map[string]string{"": "", "https://127.0.0.1:6443": "6443", "https://localhost:7443": "7443"} {
		simulate(t, "stacked", func(s *site) {
			s.apply().exits(0)
			s.ProxyServer = server
			s.add("worker-2", "worker")
			s.apply().exits(0)
			equal(s, "its port for "+server, port, s.Machines["worker-2"].Disk["agent"])
		})
	}
}

func TestOnlyNewHostsGetNewPatches(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.setPlaneDefaults("patches: {directory: /etc/patches}")
		s.apply().exits(faults.CodeFailed, "cp-2 has other patches", "hactl upgrade node --patches /etc/patches")
	})
}

func TestNewClusterSaysWhereItsBackupsAre(t *testing.T) {
	const keyless, local = "keep a copy elsewhere", "the snapshots are on the hosts"
	for setting, want := range map[string][2]bool{
		"":                  {true, false},
		"keep: [snapshots]": {false, false},
		"snapshots: {recipients: [" + recipient + "]}": {false, true},
	} {
		simulate(t, "single", func(s *site) {
			s.set("Hosts", setting)
			text := s.apply().exits(0).text
			equal(s, "the warnings with "+setting, want, [2]bool{strings.Contains(text, keyless), strings.Contains(text, local)})
		})
	}
}

func TestNewEtcdHostsRenewThemselvesUnlessToldNotTo(t *testing.T) {
	for _, renews := range []bool{false, true} {
		simulate(t, "external-etcd", func(s *site) {
			if !renews {
				s.file += "---\n{apiVersion: hactl.io/v1alpha1, kind: HighAvailability, renewCertificates: false}\n"
			}
			s.apply().exits(0)
			equal(s, "etcd-2 has the timer", renews, s.Machines["etcd-2"].Disk[clustertest.RenewalTimer] != "")
		})
	}
}

// A cloud gives each host a network of one address.
func TestNewBalancerWithoutAVirtualAddressNeedsNoNetworkForOne(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.file = withoutLine(s.file, "name: lb-2,")
		s.edit("10.0.0.100", "10.0.0.98")
		s.maskAddresses("/32")
		s.apply().exits(0)
	})
}

func TestALeftoverKubeletIsNoDowngradeDuringAnUpgrade(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createAt("v1.36.5")
		s.add("worker-2", "worker")
		s.input()
		s.Machines["worker-2"].Kubelet.Installed = "v1.37.9"
		s.apply().exits(0)
		s.allRun("v1.37.1")
	})
}
