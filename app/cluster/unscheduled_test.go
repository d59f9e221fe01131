package cluster_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
)

func TestWaitForAnAddonNamesAPodThatNoNodeTakes(t *testing.T) {
	const reason = "0/1 nodes are available: 1 Insufficient memory."
	for namespace, add := range map[string]func(*site){
		"kube-system": func(s *site) { s.addChart("web", "") },
		"default": func(s *site) {
			s.writeLocal("web.yaml", webManifest)
			s.set("Hosts", "manifests: [web.yaml]")
		},
	} {
		simulate(t, "single", func(s *site) {
			s.apply().exits(0)
			add(s)
			s.Unscheduled = map[string]string{namespace + "/a-tenants": "its own trouble", namespace + "/web-0": reason}
			in := s.input()
			var mu sync.Mutex
			var namedAfter []time.Duration
			began := time.Now()
			in.Access.Notify = func(e cluster.Event) {
				mu.Lock()
				defer mu.Unlock()
				if strings.Contains(e.Reason, reason) {
					namedAfter = append(namedAfter, time.Since(began))
				}
			}
			s.saw(cluster.Apply(s.Context(), in)).exits(1, "no node takes the pod web-0: "+reason).lacks("a-tenants")
			equal(s, "it is named early", true, len(namedAfter) > 0 && namedAfter[0] < 30*time.Second)

			// The wait goes on, because a node may still get room.
			began = time.Now()
			s.Before = func(*clustertest.Machine, string) error {
				if time.Since(began) > 2*time.Minute {
					clear(s.Unscheduled)
				}
				return nil
			}
			s.apply().exits(0)
		})
	}
}
