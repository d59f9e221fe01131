package cluster_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/internal/faults"
)

const (
	loginFile     = "/etc/auth/config.yaml"
	copiesDiffer  = "the control planes have different copies of "
	protectionOff = "the file asks for protection that is off: "
	calm          = "Nothing needs attention."
)

// readByAPIServers makes a file one that the control planes' API servers read.
func (s *site) readByAPIServers(file string) {
	for name := range s.Members {
		s.Machines[name].Readers = map[string][]string{file: {"kube-apiserver"}}
	}
}

func withLoginFile(t *testing.T, test func(*site)) {
	t.Helper()
	simulate(t, "stacked", func(s *site) {
		s.writeLocal("auth.yaml", "first")
		s.set("Hosts", "files: [{from: auth.yaml, to: "+loginFile+"}]")
		s.apply().exits(0)
		s.readByAPIServers(loginFile)
		s.status().exits(0, calm)
		test(s)
	})
}

func TestEditedCopyNeedsAttention(t *testing.T) {
	withLoginFile(t, func(s *site) {
		s.Machines["cp-2"].Disk[loginFile] = planted
		s.status().exits(1, copiesDiffer+loginFile, "the content of your file on cp-1, cp-3; another on cp-2").lacks(planted)
		s.Machines["cp-3"].Off = true
		s.status().exits(1, "the content of your file on cp-1; another on cp-2")
		s.Machines["cp-3"].Off = false
		s.apply().exits(0).ran("cp-2: node reload")
		s.status().exits(0, calm)
	})
}

func TestCopiesThatRaiseNoAlarm(t *testing.T) {
	for name, prepare := range map[string]func(*site){
		"AnotherCheckout": func(s *site) { s.writeLocal("auth.yaml", "second") },
		"OnAWorker":       func(s *site) { s.Machines["worker-1"].Disk[loginFile] = "second" },
		"ReadByNothing": func(s *site) {
			s.readByAPIServers("/etc/other")
			s.Machines["cp-2"].Disk[loginFile] = "second"
		},
		"ChosenBySelectors": func(s *site) {
			s.writeLocal("own.yaml", "second")
			s.edit(loginFile+"}", loginFile+`, selector: "kubernetes.io/hostname!=cp-2"}, `+
				`{from: own.yaml, to: `+loginFile+`, selector: kubernetes.io/hostname=cp-2}`)
			s.apply().exits(0)
		},
		"SilentHost": func(s *site) { s.Machines["cp-2"].Off = true },
	} {
		t.Run(name, func(t *testing.T) {
			withLoginFile(t, func(s *site) {
				prepare(s)
				s.status().lacks(copiesDiffer)
			})
		})
	}
}

func TestRolloutOfAFileIsNoAlarm(t *testing.T) {
	withLoginFile(t, func(s *site) {
		s.writeLocal("auth.yaml", "second")
		colleague := s.input()
		run := s.inBackground(s.applying)
		wasAdvice := false
		for isRunning := true; isRunning; {
			select {
			case <-run.ended:
				isRunning = false
			case <-time.After(700 * time.Millisecond):
			}
			r, err := cluster.Status(s.Context(), colleague)
			noError(s, err)
			isAlarm := slices.ContainsFunc(r.Cluster.Findings, func(f faults.Finding) bool { return f.Code == faults.CopiesDiffer })
			equal(s, "an alarm", false, isAlarm)
			wasAdvice = wasAdvice || strings.Contains(strings.Join(r.Cluster.Advice.Texts(), "\n"), copiesDiffer)
		}
		run.outcome().exits(0)
		equal(s, "status has seen unequal copies", true, wasAdvice)
	})
}

func TestKilledRolloutOfAFileNeedsAttention(t *testing.T) {
	withLoginFile(t, func(s *site) {
		s.writeLocal("auth.yaml", "second")
		ctx, kill := context.WithCancel(s.Context())
		defer kill()
		s.After = func(change string) {
			if strings.Contains(change, "node reload") {
				kill()
			}
		}
		_, err := cluster.Apply(ctx, s.input())
		equal(s, "the run has ended early", true, err != nil)
		s.After = nil
		s.status().exits(1, copiesDiffer)
		s.apply().exits(0)
		s.status().exits(0, calm)
	})
}

// An imported file has no entry for the policies of a cluster that kubeadm has made.
func TestPolicyThatTheFileDoesNotCopyIsCompared(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.set("ClusterConfiguration", `apiServer:
  extraArgs: [{name: authentication-config, value: /auth/config.yaml}]
  extraVolumes: [{name: auth, hostPath: /etc/auth, mountPath: /auth}]`)
		s.readByAPIServers(loginFile)
		for name := range s.Members {
			s.Machines[name].Disk[loginFile] = "first"
		}
		s.status().exits(0, calm)
		s.Machines["cp-3"].Disk[loginFile] = "second"
		s.status().exits(1, copiesDiffer+loginFile, "one content on cp-1, cp-2; another on cp-3", "list the right copy in files")
	})
}

func TestPolicyOfTheProfileIsCompared(t *testing.T) {
	const file = "/etc/kubernetes/hardening/authentication.yaml"
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.set("HighAvailability", "profile: hardened")
		s.apply().exits(0)
		s.readByAPIServers(file)
		s.Machines["cp-1"].Disk[file] = "first"
		s.Machines["cp-2"].Disk[file] = "second"
		s.status().exits(1, copiesDiffer+file, "hactl cluster diff "+file)
	})
}

func TestProtectionThatIsOffNeedsAttention(t *testing.T) {
	for name, c := range map[string]struct {
		ask  func(*site)
		says string
	}{
		"Encryption": {func(s *site) { s.set("HighAvailability", "secretsEncryption: true") }, "the encryption of Secrets"},
		"Profile":    {func(s *site) { s.set("HighAvailability", "profile: hardened") }, "profile: hardened"},
		"Identity":   {func(s *site) { s.set("HighAvailability", "nodeIdentity: strict") }, "nodeIdentity: strict"},
		"Routes": {func(s *site) {
			s.Guard.Routes = ""
			s.set("Hosts", "routeToPodsFrom: []")
		}, "routeToPodsFrom"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.apply().exits(0)
				s.status().exits(0, calm)
				c.ask(s)
				s.status().exits(1, protectionOff, c.says)

				colleague := s.input()
				in := s.input()
				in.Confirm = func(context.Context, *cluster.Result) error {
					s.saw(cluster.Status(s.Context(), colleague)).exits(0, "advice: "+protectionOff)
					return nil
				}
				s.saw(cluster.Apply(s.Context(), in)).exits(0)
				s.status().exits(0, calm).lacks(protectionOff)
			})
		})
	}
}

func TestProtectionThatIsNotKnownToBeOffIsNoAlarm(t *testing.T) {
	for name, prepare := range map[string]func(*site){
		"UnreadableConfiguration": func(s *site) {
			s.set("HighAvailability", "profile: hardened")
			s.failOn("cp-1", "config print", errors.New("the server is busy"))
		},
		"EncryptionDeclinedEarlier": func(s *site) {
			without := s.file
			s.set("HighAvailability", "profile: hardened\nsecretsEncryption: false")
			s.apply().exits(0)
			s.file = without
			s.set("HighAvailability", "profile: hardened")
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.apply().exits(0)
				prepare(s)
				s.status().exits(0, calm).lacks(protectionOff)
			})
		})
	}
}

// Each update of the system changes its list of CAs, host by host.
func TestCAsOfTheSystemAreNotCompared(t *testing.T) {
	const file = "/etc/ssl/certs/ca-certificates.crt"
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.set("ClusterConfiguration", "apiServer: {extraArgs: [{name: oidc-ca-file, value: "+file+"}]}")
		s.readByAPIServers(file)
		s.Machines["cp-1"].Disk[file] = "first"
		s.Machines["cp-2"].Disk[file] = "second"
		s.status().exits(0, calm)
	})
}
