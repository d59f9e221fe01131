package cluster_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
)

const (
	copiedFile    = "/etc/site/token"
	nothingDiffer = "Nothing differs"
)

func (s *site) applyCopiedFile() {
	s.writeLocal("token", "first")
	s.set("Hosts", `files: [{from: token, to: `+copiedFile+`, mode: "0640"}]`)
	s.apply().exits(0)
}

func TestDiffNamesCopiedFilesWithoutTheirContent(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.applyCopiedFile()
		s.diff(cluster.DiffOptions{}).exits(0, nothingDiffer)
		s.Machines["cp-1"].Disk[copiedFile] = planted
		s.Machines["etcd-2"].Disk[copiedFile] = planted
		s.Machines["cp-2"].Modes[copiedFile] = "0644"
		delete(s.Machines["cp-3"].Disk, copiedFile)
		s.diff(cluster.DiffOptions{}).exits(1,
			copiedFile+" on cp-1, etcd-2, from token: its content differs",
			"on cp-2, from token: its mode is 0644, not 0640",
			"on cp-3, from token: it is missing",
		).lacks(planted, nothingDiffer, "diff --drop").unchanged()
		s.diff(cluster.DiffOptions{Hosts: []string{"cp-2"}}).exits(1, "its mode").lacks("cp-1", "etcd-2")
		s.diff(cluster.DiffOptions{Names: []string{"/etc/other"}}).exits(0)
		s.apply().exits(0)
		s.diff(cluster.DiffOptions{}).exits(0, nothingDiffer)

		s.Machines["etcd-2"].Off = true
		s.diff(cluster.DiffOptions{}).exits(1, "not compared: the files of etcd-2").lacks("missing")
	})
}

func (s *site) editErin() {
	s.Objects[erin] = clustertest.Object{Applied: s.Objects[erin].Applied, EditedBy: "kubectl-patch"}
}

func TestDiffNamesWhatOthersHaveChangedInManifests(t *testing.T) {
	const edit = erin + ", from team: kubectl-patch has set spec.replicas"
	withTeam(t, func(s *site) {
		s.diff(cluster.DiffOptions{}).exits(0, nothingDiffer)
		s.editErin()
		delete(s.Objects, "RoleBinding shop/bob")
		s.diff(cluster.DiffOptions{}).exits(1, edit, "RoleBinding shop/bob, from team: it is missing").unchanged()
		s.diff(cluster.DiffOptions{Names: []string{erin}}).exits(1, edit).lacks("bob")
		s.diff(cluster.DiffOptions{Hosts: []string{"cp-1"}}).exits(0)
		s.Machines["cp-1"].Off = true
		s.diff(cluster.DiffOptions{}).exits(1, edit, "cp-1: not compared")
		s.Machines["cp-1"].Off = false
		s.edit("shop}]", "shop, handOver: true}]")
		s.diff(cluster.DiffOptions{}).exits(0, nothingDiffer)
	})
}

func TestDiffSettlesNothingOfTheFile(t *testing.T) {
	for _, o := range []cluster.DiffOptions{{Drop: true}, {Adopt: true}} {
		withTeam(t, func(s *site) {
			s.applyCopiedFile()
			s.editErin()
			s.Machines["cp-1"].Disk[copiedFile] = "second"
			s.diff(o).exits(1, erin, copiedFile).unchanged()
			s.editByHand("cp-1")
			s.diff(o).exits(1, "on cp-1: kube-apiserver.yaml", erin, copiedFile).neverRan(copiedFile)
			equal(s, "the file", "second", s.Machines["cp-1"].Disk[copiedFile])
			equal(s, "the manager", "kubectl-patch", s.Objects[erin].EditedBy)
		})
	}
}

func TestDiffDoesNotCallUnreadManifestsUnchanged(t *testing.T) {
	for _, failing := range []string{"kubectl get --raw", "kubectl get --ignore-not-found", "kubectl apply"} {
		withTeam(t, func(s *site) {
			s.Before = func(_ *clustertest.Machine, line string) error {
				if strings.HasPrefix(line, failing) {
					return errors.New("the server is busy")
				}
				return nil
			}
			s.diff(cluster.DiffOptions{}).exits(1, "not compared").lacks(nothingDiffer, "missing")
		})
	}
	withTeam(t, func(s *site) {
		s.writeLocal("team/bob.yaml", "a: b: c")
		s.diff(cluster.DiffOptions{}).exits(1, "not compared: the manifest team", "is not YAML")
	})
}

// A client-side apply of rules: [] takes that field, although the API server stores the same as before.
func TestFieldThatOthersHaveSetToTheSameValueIsNoDifference(t *testing.T) {
	withTeam(t, func(s *site) {
		s.Objects[erin] = clustertest.Object{Applied: s.Objects[erin].Applied, EditedBy: "kubectl-client-side-apply", IsUnchanged: true}
		s.diff(cluster.DiffOptions{}).exits(0, nothingDiffer)
		s.Objects["RoleBinding shop/bob"] = clustertest.Object{Applied: s.Objects["RoleBinding shop/bob"].Applied, EditedBy: "kubectl-edit"}
		s.diff(cluster.DiffOptions{}).exits(1, "shop/bob").lacks("erin")

		s.Before = func(_ *clustertest.Machine, line string) error {
			if strings.Contains(line, "--output json ") {
				return errors.New("the server is busy")
			}
			return nil
		}
		s.diff(cluster.DiffOptions{}).exits(1, "shop/bob", erin)
	})
}

// The API server's error would quote the value.
func TestSecretWithANumberIsNotSent(t *testing.T) {
	const pin = "73519046"
	withTeam(t, func(s *site) {
		s.writeLocal("team/pin.yaml", "{apiVersion: v1, kind: Secret, metadata: {name: pin}, stringData: {pin: "+pin+"}}")
		s.apply().exits(1, "is a Secret with a value that is not a string").lacks(pin).neverRan("apply")
		s.diff(cluster.DiffOptions{}).exits(1, "not compared").lacks(pin)
	})
}
