package recover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/phases/controlplane"
	"github.com/hactl/hactl/phases/etcd/member"
	"github.com/hactl/hactl/templates/patch"
	"github.com/hactl/hactl/templates/staticpod"
)

// keepManifests records how the saved manifests differ from those of the configuration, as
// hactl diff --adopt does. So the components start as they were, and upgrades keep that.
func (s *savedCluster) keepManifests(ctx context.Context, c *config.Init) error {
	patches := map[string]string{}
	for name, content := range s.record.Patches {
		target, adopted := strings.CutPrefix(name, nodefiles.AdoptedPatches)
		ofPod := slices.ContainsFunc(staticpods.Components(), func(c string) bool { return strings.HasPrefix(target, c) })
		if !adopted || !ofPod { // the manifests have the others
			patches[name] = content
		}
	}
	pods, err := s.configuredPods(ctx, c, patches)
	if err != nil {
		return err
	}
	for _, made := range pods {
		was, err := staticpod.Read(ctx, s.node, config.ManifestsDir, made.Name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		found, err := podPatches(made, s.forThisMachine(was, made, c))
		if err != nil {
			return fmt.Errorf("compare the saved manifest of %s: %w", made.Name, err)
		}
		for name, content := range found {
			patches[nodefiles.AdoptedPatches+name] = content
		}
		if len(found) > 0 {
			s.warnf("the manual changes of %s are restored; to see them: hactl diff --all", made.Name)
		}
	}
	s.record.Patches = patches
	return nil
}

// configuredPods returns the static pods that the configuration and the patches make.
func (s *savedCluster) configuredPods(ctx context.Context, c *config.Init, patches map[string]string) ([]*corev1.Pod, error) {
	files := map[string][]byte{}
	for name, content := range patches {
		files[name] = []byte(content)
	}
	set, err := patch.Parse(files)
	if err != nil {
		return nil, err
	}
	pods, _, err := controlplane.Pods(ctx, &controlplane.Task{
		Files: s.node, Cluster: &c.Cluster, Local: c.Local, Timeouts: c.Timeouts, Patches: set,
	})
	if err != nil || c.Cluster.Datastore != nil {
		return pods, err
	}
	pod, _, err := member.Pods(&member.Task{
		Cluster: &c.Cluster, Local: c.Local, NodeName: c.Node.Name, Timeouts: c.Timeouts, Patches: set,
	})
	return append(pods, pod), err
}

func podPatches(from, to *corev1.Pod) (map[string]string, error) {
	var texts [2][]byte
	for i, pod := range []*corev1.Pod{from, to} {
		// Each machine mounts the directories with CAs that its distribution has.
		pod.Spec.Volumes = slices.DeleteFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return holdsSystemCAs(v.Name) })
		c := staticpod.Main(pod)
		c.VolumeMounts = slices.DeleteFunc(c.VolumeMounts, func(v corev1.VolumeMount) bool { return holdsSystemCAs(v.Name) })
		slices.SortFunc(pod.Spec.Volumes, func(a, b corev1.Volume) int { return strings.Compare(a.Name, b.Name) })
		slices.SortFunc(c.VolumeMounts, func(a, b corev1.VolumeMount) int { return strings.Compare(a.MountPath, b.MountPath) })
		// Flags that differ only in their order would put the whole command into a patch.
		slices.SortStableFunc(c.Command[min(1, len(c.Command)):], func(a, b string) int {
			return strings.Compare(patch.FlagName(a), patch.FlagName(b))
		})
		var err error
		if texts[i], err = json.Marshal(pod); err != nil {
			return nil, err
		}
	}
	return patch.Between(from.Name, texts[0], texts[1])
}

func holdsSystemCAs(volume string) bool {
	return slices.Contains([]string{
		"etc-pki", "etc-pki-ca-trust", "etc-pki-tls-certs", "etc-ca-certificates",
		"usr-share-ca-certificates", "usr-local-share-ca-certificates",
	}, volume)
}

// forThisMachine returns the saved pod with what belongs to a machine or a member taken from made.
func (s *savedCluster) forThisMachine(was, made *corev1.Pod, c *config.Init) *corev1.Pod {
	if s.content.DatabaseOnly { // the other fields of a mirror pod are full of the API's defaults
		mirror := was
		was = made.DeepCopy()
		from, to := staticpod.Main(mirror), staticpod.Main(was)
		was.Spec.Volumes, to.VolumeMounts = mirror.Spec.Volumes, from.VolumeMounts
		to.Image, to.Command, to.Args, to.Env = from.Image, from.Command, from.Args, from.Env
	}
	have, fresh := staticpod.Main(was), staticpod.Main(made)
	for key, value := range made.Annotations {
		if strings.HasPrefix(key, "kubeadm.kubernetes.io/") { // addresses
			metav1.SetMetaDataAnnotation(&was.ObjectMeta, key, value)
		}
	}
	if c.Cluster.FeatureGates["RootlessControlPlane"] { // the IDs of the users differ
		was.Spec.SecurityContext, have.SecurityContext = made.Spec.SecurityContext, fresh.SecurityContext
	}
	if made.Name == roster.Etcd {
		useConfiguredData(was, made, c.Cluster.Etcd.Local.DataDir)
	}
	s.moveFlags(have, fresh, c)
	for probe, usual := range map[**corev1.Probe]*corev1.Probe{
		&have.LivenessProbe: fresh.LivenessProbe, &have.ReadinessProbe: fresh.ReadinessProbe, &have.StartupProbe: fresh.StartupProbe,
	} {
		if p := *probe; p != nil && p.HTTPGet != nil {
			var usable bool
			if p.HTTPGet.Host, usable = s.moveAddresses(p.HTTPGet.Host, c); !usable {
				*probe = usual
			}
		}
	}
	return was
}

// useConfiguredData gives etcd the directory that the database is restored into, wherever the
// saved member had its data.
func useConfiguredData(was, made *corev1.Pod, dataDir string) {
	const volume = "etcd-data"
	dir, _ := staticpod.Flag(made, "data-dir")
	c := staticpod.Main(was)
	c.VolumeMounts = slices.DeleteFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool {
		return m.Name == volume || strings.HasPrefix(path.Clean(m.MountPath)+"/", dir+"/")
	})
	c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: volume, MountPath: dir})
	isData := func(v corev1.Volume) bool { return v.Name == volume }
	was.Spec.Volumes = append(slices.DeleteFunc(was.Spec.Volumes, isData), corev1.Volume{
		Name: volume, VolumeSource: corev1.VolumeSource{
			HostPath: &corev1.HostPathVolumeSource{Path: dataDir, Type: new(corev1.HostPathDirectoryOrCreate)},
		},
	})
}

// moveFlags adapts the saved command to this machine.
func (s *savedCluster) moveFlags(have, fresh *corev1.Container, c *config.Init) {
	// The restored etcd is another cluster, with one member.
	reset := []string{
		"name", "data-dir", "wal-dir", "force-new-cluster", "initial-cluster", "initial-cluster-state",
		"initial-cluster-token", "initial-advertise-peer-urls", "etcd-servers",
	}
	command := joinValues(slices.Concat(have.Command, have.Args))
	for i, arg := range command {
		name := patch.FlagName(arg)
		if name != "bind-address" && !strings.HasPrefix(name, "listen-") && !strings.HasPrefix(name, "advertise-") {
			continue
		}
		var usable bool
		if command[i], usable = s.moveAddresses(arg, c); !usable {
			s.warnf("%s %s is not restored, because this machine does not have the address", have.Name, arg)
			reset = append(reset, name)
		}
	}
	isReset := func(arg string) bool { return slices.Contains(reset, patch.FlagName(arg)) }
	command = slices.DeleteFunc(command, isReset)
	for _, arg := range fresh.Command {
		if isReset(arg) {
			command = append(command, arg)
		}
	}
	have.Command, have.Args = command, nil
	have.Env = slices.DeleteFunc(have.Env, func(e corev1.EnvVar) bool {
		name, isFlag := strings.CutPrefix(e.Name, "ETCD_")
		return isFlag && isReset(strings.ToLower(strings.ReplaceAll(name, "_", "-")))
	})
}

// joinValues writes "--flag value" as "--flag=value": patches order arguments by name.
func joinValues(command []string) (joined []string) {
	for _, arg := range command {
		last := len(joined) - 1
		if last > 0 && !strings.HasPrefix(arg, "-") && !strings.Contains(joined[last], "=") {
			joined[last] += "=" + arg
		} else {
			joined = append(joined, arg)
		}
	}
	return joined
}

// addressShape matches what may be an IP address.
var addressShape = regexp.MustCompile(`\d+(\.\d+){3}|[0-9a-f]*(:[0-9a-f]*){2,}`)

// moveAddresses replaces the saved node's address by that of this one. It reports whether this
// machine can listen on all addresses in the result.
func (s *savedCluster) moveAddresses(text string, c *config.Init) (moved string, usable bool) {
	usable = true
	moved = addressShape.ReplaceAllStringFunc(text, func(word string) string {
		a, err := netip.ParseAddr(word)
		switch {
		case err != nil || a.IsLoopback() || a.IsUnspecified():
		case a == s.address && a.Is4() == c.Local.Address.Is4():
			return c.Local.Address.String()
		case !slices.ContainsFunc(s.own, func(p netip.Prefix) bool { return p.Addr() == a }):
			usable = false
		}
		return word
	})
	return moved, usable
}
