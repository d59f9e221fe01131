//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestLeadLost takes a cluster back to a snapshot, and cuts the lead's power when only it has the restored data. The
// operator then does only what hactl advises. Throughout, no pod of a StatefulSet may run on two hosts.
func TestLeadLost(t *testing.T) {
	f := startFrugalFleet(t, nodes.Options{Name: "lead-lost", Bare: true, ControlPlanes: 4, Workers: 2}, "stacked")
	f.file += "- {name: worker-2, address: 10.0.0.22}\n"
	f.change(t, "apply")
	f.startStubbornPods(t)
	written := f.saveUnderWrites(t)
	kubectl(t, f.Node("cp-1"), "create", "configmap", "friday")
	f.moveStubbornPod(t)
	copies := f.watchCopies(t, "cp-1", "cp-2", "cp-3", "worker-1", "worker-2")

	var lead string
	end := f.disturb(t, goBack, "^cp-.: token create: started", func(host string) {
		lead = host
		f.cutPower(t, lead)
	})
	t.Run("GoingBackRunsNoPodTwice", copies.neverOverlap)
	if end.exitCode == 0 {
		t.Fatal("the recovery has succeeded without its lead")
	}
	f.followAdvice(t, goBack, end.Fix)

	planes := slices.DeleteFunc(append(slices.Clone(threePlanes), "cp-4"), func(name string) bool { return name == lead })
	t.Run("NoWriteIsLost", func(t *testing.T) { f.haveOnlyWrites(t, planes, written) })
	t.Run("AdviceRunsNoPodTwice", func(t *testing.T) {
		copies.awaitSuccessors(t, "settled-0", "moved-0")
		copies.neverOverlap(t)
	})
	f.settled(t, planes[0], len(planes))
}

// stubbornSet has a pod that ignores SIGTERM. It takes its name, its image, the name of its container and its affinity.
const stubbornSet = `{"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": %[1]q}, "spec": {
	"selector": {"matchLabels": {"app": %[1]q}},
	"template": {"metadata": {"labels": {"app": %[1]q}}, "spec": {
		"affinity": {"nodeAffinity": %[4]s},
		"tolerations": [{"key": "node-role.kubernetes.io/control-plane", "operator": "Exists"}],
		"containers": [{"name": %[3]q, "image": %[2]q,
			"command": ["/usr/bin/sh", "-c", "trap '' TERM; while /usr/bin/sleep 1; do :; done"],
			"volumeMounts": [{"name": "usr", "mountPath": "/usr"}, {"name": "lib64", "mountPath": "/lib64"},
				{"name": "lib", "mountPath": "/lib"}]}],
		"volumes": [{"name": "usr", "hostPath": {"path": "/usr"}}, {"name": "lib64", "hostPath": {"path": "/lib64"}},
			{"name": "lib", "hostPath": {"path": "/lib"}}]}}}}`

// startStubbornPods runs settled-0 on cp-2, from where it may go anywhere, and moved-0 on the node with the label home.
func (f *fleetLab) startStubbornPods(t *testing.T) {
	const prefersPlane = `{"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100,
		"preference": {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["cp-2"]}]}}]}`
	const needsHome = `{"requiredDuringSchedulingIgnoredDuringExecution": {
		"nodeSelectorTerms": [{"matchExpressions": [{"key": "home", "operator": "Exists"}]}]}}`
	cp := f.Node("cp-1")
	kubectl(t, cp, "label", "node", "worker-1", "home=yes")
	for name, affinity := range map[string]string{"settled": prefersPlane, "moved": needsHome} {
		set := fmt.Appendf(nil, stubbornSet, name, build.EchoImage, watchedContainer, affinity)
		fatalIf(t, cp.WriteFile(t.Context(), "/root/set.json", set, 0o600))
		kubectl(t, cp, "create", "-f", "/root/set.json")
	}
	f.awaitPod(t, "settled-0", "cp-2")
	f.awaitPod(t, "moved-0", "worker-1")
}

func (f *fleetLab) moveStubbornPod(t *testing.T) {
	cp := f.Node("cp-1")
	kubectl(t, cp, "label", "node", "worker-1", "home-")
	kubectl(t, cp, "label", "node", "worker-2", "home=yes")
	kubectl(t, cp, "delete", "pod", "moved-0", "--grace-period=1", "--timeout=2m")
	f.awaitPod(t, "moved-0", "worker-2")
}

func (f *fleetLab) awaitPod(t *testing.T, pod, node string) {
	t.Helper()
	eventually(t, 2*time.Minute, pod+" on "+node, func() (bool, string) {
		got := kubectl(t, f.Node("cp-1"), "get", "pod", pod, "--ignore-not-found", "-o", "jsonpath={.spec.nodeName} {.status.phase}")
		return got == node+" Running", got
	})
}

// saveUnderWrites saves a snapshot while a client writes. It returns the ConfigMaps that were acknowledged before.
func (f *fleetLab) saveUnderWrites(t *testing.T) (written []string) {
	cp := f.Node("cp-2")
	w := startWriterOf(t, cp, virtualEndpoint(), newObjects)
	defer w.result()
	eventually(t, time.Minute, "twenty writes", func() (bool, string) {
		written = strings.Fields(must(t, cp, "cat", acknowledgedWrites))
		return len(written) >= 20, fmt.Sprint(len(written))
	})
	if !f.cluster(t, "snapshot save saved --recipients-file .ssh/id_ed25519.pub", 0) {
		t.FailNow()
	}
	return written
}

// haveOnlyWrites checks that each API server has the writes from before the snapshot, and not the one after it.
func (f *fleetLab) haveOnlyWrites(t *testing.T, planes, written []string) {
	for _, name := range planes {
		cp := f.Node(name)
		stored := strings.Fields(kubectl(t, cp, "get", "configmaps", "-o", "jsonpath={.items[*].metadata.name}",
			"--server", "https://"+cp.Address().String()+":6443"))
		missing := slices.DeleteFunc(slices.Clone(written), func(write string) bool { return slices.Contains(stored, write) })
		if len(missing) > 0 {
			t.Errorf("%s lacks %d of the %d writes from before the snapshot: %q", name, len(missing), len(written), missing)
		}
		if slices.Contains(stored, "friday") {
			t.Errorf("%s has not gone back to the snapshot", name)
		}
	}
}

var (
	fixLine        = regexp.MustCompile(`(?m)^ *fix\b.*`)
	advisedCommand = regexp.MustCompile(`hactl cluster ((?:recover|apply|repair|reboot)(?: --[a-z-]+(?: [^ -]\S*)?)*)`)
	advisedAgain   = regexp.MustCompile(`same (hactl cluster )?command again`)
	advisedReturn  = regexp.MustCompile(`bring \S+ back, and`)
	advisedFlag    = regexp.MustCompile(`add: (--lost \S+)`)
	advisedPlane   = regexp.MustCompile(`add a third control plane`)
	advisedAbsence = regexp.MustCompile(`set absent: true for ([a-z]+-\d)`)
)

// followAdvice plays an operator whose command has failed with some fixes, and who cannot bring a host back. They take
// the first fix that has a command, and ask status when there is none, until status is calm.
func (f *fleetLab) followAdvice(t *testing.T, args string, fixes []string) {
	hasCommand := func(fix string) bool {
		isRepetition := advisedAgain.MatchString(fix) && !advisedReturn.MatchString(fix)
		return advisedCommand.MatchString(fix) || advisedFlag.MatchString(fix) || advisedPlane.MatchString(fix) || isRepetition
	}
	for range 12 {
		if i := slices.IndexFunc(fixes, hasCommand); i >= 0 {
			args = f.takeAdvice(t, fixes[i], args)
			fixes = f.attempt(t, args, func(string) {}).Fix
			continue
		}
		status := run(t, f.laptop, "sh", "-c", "exec 2>&1; "+f.commandLine(t, "status"))
		t.Logf("status has ended with %d:\n%s", status.code, status.stdout)
		if status.code == 0 {
			return
		}
		fixes = fixLine.FindAllString(status.stdout, -1)
		if !slices.ContainsFunc(fixes, hasCommand) {
			time.Sleep(15 * time.Second) // pods may still be starting
		}
	}
	t.Fatal("the advice does not lead to a calm status")
}

// takeAdvice makes the edit that a fix asks for, and returns the arguments of its command.
func (f *fleetLab) takeAdvice(t *testing.T, fix, previous string) string {
	t.Logf("following: %s", fix)
	if host := advisedAbsence.FindStringSubmatch(fix); host != nil {
		f.file = strings.Replace(f.file, "name: "+host[1]+", address", "name: "+host[1]+", absent: true, address", 1)
	}
	if advisedPlane.MatchString(fix) {
		f.file += fourthControlPlane
		return "apply"
	}
	if command := advisedCommand.FindStringSubmatch(fix); command != nil {
		return strings.TrimRight(command[1], ",;")
	}
	if flag := advisedFlag.FindStringSubmatch(fix); flag != nil {
		return previous + " " + flag[1]
	}
	return previous
}
