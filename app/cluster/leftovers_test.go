package cluster_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/spec"
)

const (
	leftOver   = "left over"
	erin       = "RoleBinding shop/erin"
	deleteErin = "hactl cluster ssh control-plane -- kubectl delete rolebinding.rbac.authorization.k8s.io/erin --namespace shop"
	teamEntry  = "manifests: [{path: team, namespace: shop}]"
)

func binding(kind, name string) string {
	return fmt.Sprintf("{apiVersion: rbac.authorization.k8s.io/v1, kind: %s, metadata: {name: %s}}", kind, name)
}

// withTeam runs a test on a cluster whose directory of manifests has the RoleBindings of bob and erin.
func withTeam(t *testing.T, test func(*site)) {
	t.Helper()
	simulate(t, "stacked", func(s *site) {
		noError(s, os.Mkdir(filepath.Join(s.dir, "team"), 0o700))
		s.writeLocal("team/bob.yaml", binding("RoleBinding", "bob"))
		s.writeLocal("team/erin.yaml", binding("RoleBinding", "erin"))
		s.set("Hosts", teamEntry)
		s.apply().exits(0).lacks(leftOver)
		test(s)
	})
}

func (s *site) removeLocal(name string) { noError(s, os.Remove(filepath.Join(s.dir, name))) }

func TestObjectThatHasLeftIsNamedUntilAnApplyHasPrintedIt(t *testing.T) {
	for name, also := range map[string]func(*site){
		"Alone":            func(*site) {},
		"WithOtherChanges": func(s *site) { s.set("Hosts", "sysctls: {vm.swappiness: 1}") },
	} {
		t.Run(name, func(t *testing.T) {
			withTeam(t, func(s *site) {
				s.removeLocal("team/erin.yaml")
				also(s)
				s.plan().exits(0, erin, deleteErin).lacks("bob").unchanged()
				r, err := cluster.Plan(s.Context(), s.input())
				noError(s, err)
				equal(s, "the object in JSON", erin, r.Left[0].Thing)
				s.apply().exits(0, erin, deleteErin).neverRan("delete")
				s.plan().exits(0, "Nothing to do.").lacks(leftOver)
				equal(s, "objects", "Namespace shop RoleBinding shop/bob "+erin, keys(s.Objects))
			})
		})
	}
}

func TestWhatCountsAsLeftOver(t *testing.T) {
	for name, c := range map[string]struct {
		edit  func(*site)
		names []string
	}{
		"WholeField": {func(s *site) { s.edit(teamEntry+"\n", "") }, []string{"RoleBinding shop/bob", erin}},
		"CommentedOutByHand": {
			func(s *site) { s.edit(teamEntry, "# manifests:\n# - path: team") }, []string{"RoleBinding shop/bob", erin},
		},
		"EmptyDirectory": {func(s *site) {
			s.removeLocal("team/erin.yaml")
			s.removeLocal("team/bob.yaml")
		}, []string{"RoleBinding shop/bob", erin}},
		"MovedToAnotherEntry": {edit: func(s *site) {
			s.removeLocal("team/erin.yaml")
			s.writeLocal("erin.yaml", binding("RoleBinding", "erin"))
			s.edit("shop}]", "shop}, {path: erin.yaml, namespace: shop}]")
		}},
		"MovedToAChart": {edit: func(s *site) {
			s.removeLocal("team/erin.yaml")
			s.addChart("people", "")
			s.Objects[erin] = clustertest.Object{Applied: s.Objects[erin].Applied, Release: "people"}
		}},
		"NewerAPI": {edit: func(s *site) {
			s.writeLocal("team/erin.yaml", strings.Replace(binding("RoleBinding", "erin"), "/v1", "/v2", 1))
		}},
		"MalformedFile": {edit: func(s *site) { s.writeLocal("team/erin.yaml", "a: b: c") }},
		"DeletedAlready": {edit: func(s *site) {
			s.removeLocal("team/erin.yaml")
			delete(s.Objects, erin)
		}},
		"CreatedAgainByOthers": {edit: func(s *site) {
			s.removeLocal("team/erin.yaml")
			s.Objects[erin] = clustertest.Object{EditedBy: "argocd"}
		}},
		"HandedOverNow": {edit: func(s *site) {
			s.removeLocal("team/erin.yaml")
			s.edit("shop}]", "shop, handOver: true}]")
		}},
		"HandedOverEarlier": {edit: func(s *site) {
			s.edit("shop}]", "shop, handOver: true}]")
			s.apply().exits(0)
			s.file = withoutLine(s.file, "manifests:")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withTeam(t, func(s *site) {
				c.edit(s)
				r, err := cluster.Plan(s.Context(), s.input())
				noError(s, err)
				var named []string
				for _, left := range r.Left {
					named = append(named, left.Thing)
				}
				equal(s, "left over", c.names, named)
			})
		})
	}
}

func TestObjectWithoutANamespaceIsTheSameInEachEntry(t *testing.T) {
	withTeam(t, func(s *site) {
		s.writeLocal("admins.yaml", binding("ClusterRoleBinding", "admins"))
		s.edit("shop}]", "shop}, admins.yaml]")
		s.apply().exits(0)
		s.edit("admins.yaml", "{path: admins.yaml, namespace: shop}")
		s.apply().exits(0).lacks(leftOver)
		s.edit(", {path: admins.yaml, namespace: shop}", "")
		s.plan().exits(0, "left over: ClusterRoleBinding admins ", "clusterrolebinding.rbac.authorization.k8s.io/admins\n")
	})
}

func TestAdviceSaysWhatElseADeletionTakes(t *testing.T) {
	withTeam(t, func(s *site) {
		s.writeLocal("team/lab.yaml", "{apiVersion: v1, kind: Namespace, metadata: {name: lab}}")
		s.apply().exits(0)
		s.removeLocal("team/lab.yaml")
		s.removeLocal("team/erin.yaml")
		s.Objects[erin] = clustertest.Object{Applied: s.Objects[erin].Applied, EditedBy: "kubeadm"}
		s.plan().exits(0, "deletes all objects in it", "kubectl delete namespace/lab\n", "may need it: kubeadm")
	})
}

func TestLeftoverOutlastsARunThatCouldNotReportIt(t *testing.T) {
	for name, run := range map[string]func(*site){
		"Declined": func(s *site) {
			in := s.input()
			in.Confirm = func(context.Context, *cluster.Result) error { return errors.New("no") }
			s.saw(cluster.Apply(s.Context(), in)).exits(1)
		},
		"Failed": func(s *site) {
			s.Before = func(_ *clustertest.Machine, line string) error {
				if line == "hactl node configure --config -" {
					return errors.New("the disk is full")
				}
				return nil
			}
			s.apply().exits(1, "the disk is full").lacks(leftOver)
		},
		"Killed": func(s *site) {
			ctx, kill := context.WithCancel(s.Context())
			defer kill()
			s.After = func(string) { kill() }
			_, err := cluster.Apply(ctx, s.input())
			equal(s, "the run has ended early", true, err != nil)
		},
		"Unanswered": func(s *site) {
			s.Before = func(_ *clustertest.Machine, line string) error {
				if strings.HasPrefix(line, "kubectl get --ignore-not-found") {
					return errors.New("the server is busy")
				}
				return nil
			}
			s.file = withoutLine(s.file, "manifests:")
			s.apply().lacks(leftOver)
		},
		"Malformed": func(s *site) {
			s.writeLocal("team/bob.yaml", "a: b: c")
			s.apply().exits(1).lacks(leftOver)
			s.writeLocal("team/bob.yaml", binding("RoleBinding", "bob"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			withTeam(t, func(s *site) {
				s.removeLocal("team/erin.yaml")
				s.set("Hosts", "sysctls: {vm.swappiness: 1}")
				run(s)
				s.Before = nil
				s.After = nil
				s.apply().exits(0, deleteErin)
			})
		})
	}
}

func TestControlPlaneThatMissedARunHidesNoLeftover(t *testing.T) {
	withTeam(t, func(s *site) {
		s.Machines["cp-1"].Off = true
		s.writeLocal("team/dave.yaml", binding("RoleBinding", "dave"))
		s.apply().exits(1)
		s.Machines["cp-1"].Off = false
		s.removeLocal("team/dave.yaml")
		s.apply().exits(0, "left over: RoleBinding shop/dave")
	})
}

func TestOlderCheckoutLosesNothing(t *testing.T) {
	withTeam(t, func(s *site) {
		s.removeLocal("team/erin.yaml")
		s.apply().exits(0, "if your file is up to date")
		s.writeLocal("team/erin.yaml", binding("RoleBinding", "erin"))
		s.apply().exits(0, "Nothing to do.").lacks(leftOver)
		s.removeLocal("team/erin.yaml")
		s.plan().exits(0, deleteErin)
	})
}

func TestImportedFileHasWhatItsCommentNames(t *testing.T) {
	withTeam(t, func(s *site) {
		s.writeLocal("web.yaml", webManifest)
		s.addChart("app", "values: {a: 1}, manifests: [web.yaml]")
		s.apply().exits(0)
		original := s.file
		s.file = s.importsWhole().Config
		s.apply().exits(0, "Nothing to do.").lacks(leftOver)
		s.set("Hosts", "manifests: [{path: web.yaml}]")
		s.apply().exits(0, "Nothing to do.").lacks(leftOver)

		s.file = withoutLine(withoutLine(original, "name: app"), "charts:")
		s.removeLocal("team/erin.yaml")
		s.plan().exits(0, deleteErin, "left over: Deployment default/web", "helm uninstall app").lacks("bob")
	})
}

func TestChartThatHasLeftIsNamedUntilAnApplyHasPrintedIt(t *testing.T) {
	simulate(t, "single", func(s *site) {
		without := s.file
		s.addChart("app", "")
		s.addChart("flux", "handOver: true")
		s.apply().exits(0)
		s.file = without
		const command = "hactl cluster ssh control-plane -- helm uninstall app --namespace kube-system"
		s.plan().exits(0, command).lacks("flux")
		s.apply().exits(0, command).lacks("flux").neverRan("chart")
		s.plan().exits(0).lacks(leftOver)
	})
}

func TestLeftPodNetworkComesWithAWarning(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.edit("podNetwork: flannel\n", "")
		without := s.file
		s.set("Hosts", "podNetwork: network")
		s.addChart("network", "")
		s.apply().exits(0)
		s.file = without
		s.plan().exits(0, "helm uninstall network", "it has been the pod network")
	})
}

// The records of commit 55ed363 have the entries of a file, but no inventory.
func TestRecordWithoutAnInventory(t *testing.T) {
	withTeam(t, func(s *site) {
		without := withoutLine(s.file, "manifests:")
		s.addChart("app", "")
		s.apply().exits(0)
		for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
			disk := s.Machines[name].Disk
			r, err := spec.ReadRecord([]byte(disk[spec.RecordFile]))
			noError(s, err)
			r.Installed = nil
			data, err := json.Marshal(r)
			noError(s, err)
			disk[spec.RecordFile] = string(data)
		}
		whole := s.file
		s.file = without
		s.plan().exits(0, "helm uninstall app", "the manifest team is not in the file any more")
		s.file = whole
		s.apply().exits(0, "Nothing to do.").lacks(leftOver)
		s.removeLocal("team/erin.yaml")
		s.plan().exits(0, deleteErin)
	})
}

func TestNoAdviceDeletesWhatTheFileStillHas(t *testing.T) {
	const (
		lab        = "{apiVersion: v1, kind: Namespace, metadata: {name: lab}}"
		custom     = "{apiVersion: example.com/v1, kind: %s, metadata: {name: a}}"
		definition = "{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: policies.example.com}}"
	)
	for name, c := range map[string]struct {
		leaves, stays, chart string
		says                 string
	}{
		"NamespaceOfAnObject": {
			leaves: lab, stays: "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data, namespace: lab}}",
			says: "would delete PersistentVolumeClaim lab/data",
		},
		"NamespaceOfAChart": {leaves: lab, chart: "db", says: "would delete the release lab/db"},
		"Definition":        {leaves: definition, stays: fmt.Sprintf(custom, "Policy"), says: "Policy a"},
		"OtherDefinition":   {leaves: definition, stays: fmt.Sprintf(custom, "Pool")},
	} {
		t.Run(name, func(t *testing.T) {
			withTeam(t, func(s *site) {
				s.writeLocal("team/leaves.yaml", c.leaves)
				s.writeLocal("team/stays.yaml", c.stays)
				if c.chart != "" {
					s.addChart(c.chart, "")
					s.edit("namespace: kube-system", "namespace: lab")
				}
				s.apply().exits(0)
				s.removeLocal("team/leaves.yaml")
				o := s.apply().exits(0, leftOver, c.says)
				equal(s, "it advises a deletion", c.says == "", strings.Contains(o.text, "kubectl delete"))
			})
		})
	}
}

func TestReleaseWhoseObjectsMovedToManifestsIsNotUninstalled(t *testing.T) {
	withTeam(t, func(s *site) {
		without := s.file
		s.addChart("people", "")
		s.apply().exits(0)
		s.Objects[erin] = clustertest.Object{Applied: s.Objects[erin].Applied, Release: "people"}
		s.file = without
		s.plan().exits(0, "the manifest team in shop", "--selector owner=helm,name=people").lacks("helm uninstall people")
	})
}

func TestAdviceSaysThatAnotherToolHasTheRelease(t *testing.T) {
	simulate(t, "single", func(s *site) {
		without := s.file
		s.addChart("app", "")
		s.apply().exits(0)
		s.InstallRelease("kube-system/app", clustertest.Release{Version: "2.0.0", Values: "{}"})
		s.file = without
		s.plan().exits(0, "helm uninstall app", "another tool")
	})
}

func TestEachChartOfThePodNetworkComesWithAWarning(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.edit("podNetwork: flannel\n", "podNetwork: network\n")
		s.addChart("definitions", "")
		s.addChart("network", "")
		s.apply().exits(0)
		s.file = withoutLine(s.file, "name: definitions")
		s.plan().exits(0, "helm uninstall definitions", "the pod network")
	})
}
