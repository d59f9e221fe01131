package cluster_test

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/phases/etcd/snapshot"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

func TestFailingTimerKeepsNoRecoveryOpen(t *testing.T) {
	for example, prefix := range memberPrefixes {
		simulate(t, example, func(s *site) {
			s.set("Hosts", "snapshots: {recipients: ["+recipient+"]}")
			from := s.withOldSnapshot()
			s.failOn(prefix+"2", "etcd snapshot schedule enable", errors.New("the bucket refuses the key"))
			s.Checked = nil
			s.goBackTo(from).exits(1, "a timer of "+prefix+"2", "the bucket refuses", "hactl cluster apply").
				ran(prefix+"2: rm -f /var/lib/hactl/recovering.json", prefix+"3: etcd snapshot schedule")
			equal(s, "checks", 1, len(s.Checked))
			s.diagnose().lacks(goingBackIsUnfinished)
			s.Before = nil
			s.apply().exits(0)
			equal(s, "it has its timer", true, s.Machines[prefix+"2"].Snapshots != nil)
		})
	}
}

func TestOnlyARecoveryLetsItsCheckRestartProxies(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		var mu sync.Mutex
		allows := map[string]bool{}
		s.Before = func(m *clustertest.Machine, line string) error {
			mu.Lock()
			defer mu.Unlock()
			if strings.HasPrefix(line, "hactl check probe") {
				allows[m.Hostname] = strings.Contains(line, "--restart-proxy")
			}
			return nil
		}
		s.apply().exits(0)
		equal(s, "after apply", map[string]bool{"cp-1": false, "cp-2": false, "cp-3": false, "worker-1": false}, allows)
		clear(allows)
		s.powerOff("cp-1", "cp-2")
		s.recoverWithout("cp-1", "cp-2").exits(0)
		equal(s, "after recover", map[string]bool{"cp-3": true}, allows)
	})
}

func TestExpiredCertificatesAreRefusedBeforeAnythingStops(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		from := s.withOldSnapshot()
		for _, name := range []string{"etcd-1", "etcd-2", "etcd-3"} {
			s.Machines[name].Expired = true
		}
		s.goBackTo(from).exits(5, "hactl cluster renew all").neverRan("node stop")
		s.saw(cluster.Renew(s.Context(), s.input(), "all")).lacks("is not finished")
	})
}

func TestNewHostIsCheckedBeforePodsStop(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withPods("worker-2")
		s.PlacePod(movingPod, "worker-3")
		for _, name := range planes {
			s.wipe(name)
		}
		s.failScript("cp-1", "--prepared")
		s.recover(from).exits(1, "check the machine").ran("cp-1: node prepare")
		s.neverRan("-pods")
	})
}

// realArchive returns a snapshot in the real format, with the cluster's present configuration and an empty database.
func (s *site) realArchive() string {
	documents, err := rollout.Documents(s.Config)
	noError(s, err)
	files := [][2]string{{"etcd.db", ""}}
	for document := range strings.SplitSeq(string(documents), "\n---\n") {
		for _, cm := range []struct{ kind, name, key string }{
			{"ClusterConfiguration", "kubeadm-config", "ClusterConfiguration"},
			{"KubeletConfiguration", "kubelet-config", "kubelet"},
			{"HighAvailability", "hactl-config", "HighAvailability"},
		} {
			if strings.Contains(document, "kind: "+cm.kind) {
				object := fmt.Sprintf("metadata: {name: %s}\ndata: {%s: %q}", cm.name, cm.key, document)
				files = append(files, [2]string{"cluster/" + cm.name + ".yaml", object})
			}
		}
	}
	var metadata struct {
		snapshot.Head
		Parts []snapshot.Part `json:"parts"`
	}
	metadata.Head = snapshot.Head{Format: 1, ClusterID: "1", Node: "cp-1", EtcdVersion: "3.7.0"}
	for _, f := range files {
		metadata.Parts = append(metadata.Parts, snapshot.Part{Name: f[0], Size: int64(len(f[1])), SHA256: clustertest.Sum(f[1])})
	}
	var out bytes.Buffer
	noError(s, json.NewEncoder(&out).Encode(metadata.Head))
	described, err := json.Marshal(metadata)
	noError(s, err)
	archive := tar.NewWriter(&out)
	for _, f := range append([][2]string{{"metadata.json", string(described)}}, files...) {
		noError(s, archive.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: f[0], Size: int64(len(f[1]))}))
		_, err := archive.Write([]byte(f[1]))
		noError(s, err)
	}
	noError(s, archive.Close())
	return out.String() + clustertest.Sum(out.String()) + "\n"
}

func TestGoingBackNamesTheSettingsThatItUndoes(t *testing.T) {
	const encryption = "turns encryption at rest off, so Secrets are stored unencrypted; to turn it on again afterwards: hactl cluster apply"
	simulate(t, "stacked", func(s *site) {
		simulated := s.withOldSnapshot()
		real := cluster.Snapshot{File: s.writeLocal("real.snapshot", s.realArchive())}
		s.in.AllowDataLoss = true
		s.recoverPlan(real).exits(0).lacks("undoes", "encryption at rest")
		s.recover(simulated).exits(0).lacks("undoes", "encryption at rest")

		s.set("HighAvailability", "secretsEncryption: true")
		s.set("ClusterConfiguration", "apiServer: {extraArgs: [{name: v, value: '2'}]}")
		s.apply().exits(0)
		s.recoverPlan(real).exits(0, encryption, "undoes these settings of the file: apiServer.extraArgs[v]")
		s.recoverPlan(simulated).exits(0, "if encryption at rest was off then")
		s.recover(simulated).exits(0, encryption, "apiServer.extraArgs[v]", "to restore them afterwards: hactl cluster apply")
		s.apply().exits(0).ran("cp-1: encryption enable")
	})
}
