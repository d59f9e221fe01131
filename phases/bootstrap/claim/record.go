package claim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
)

// unrecorded are the settings that may change from run to run, since nothing
// that stays is made of them, and the secrets.
var unrecorded = []string{
	"highAvailability.previousPorts",
	"initConfiguration.bootstrapTokens",
	"initConfiguration.certificateKey",
	"initConfiguration.dryRun",
	"initConfiguration.patches",
	"initConfiguration.skipPhases",
	"initConfiguration.timeouts",
	"initConfiguration.nodeRegistration.ignorePreflightErrors",
	"initConfiguration.nodeRegistration.imagePullPolicy",
	"initConfiguration.nodeRegistration.imagePullSerial",
	// A skipped addon counts as disabled, and may come later.
	"clusterConfiguration.dns.disabled",
	"clusterConfiguration.proxy.disabled",
	"highAvailability.renewCertificates",
	"highAvailability.nodeIdentity",
}

// RecordInit returns what a whole run of init notes of itself. C is complete.
func RecordInit(c *config.Init, patches map[string]string) (nodefiles.Record, error) {
	r := nodefiles.Record{Version: 1, Use: nodefiles.UseInit, Node: c.Node.Name, Patches: patches}
	if l := c.Cluster.Etcd.Local; l != nil {
		r.EtcdDataDir = l.DataDir
	}
	docs, err := kubeadm.EncodeInit(c)
	if err != nil {
		return r, err
	}
	r.Config, err = nodefiles.Flatten(docs, unrecorded...)
	return r, err
}

// Begun says whether an init with this configuration has begun on this node
// before. It noted so after its preflight.
func (t *Init) Begun() (bool, error) {
	if !madeByInit(t.Before) {
		return false, nil
	}
	now := t.Now
	now.Patches = t.Before.Patches // they say nothing of etcd
	return len(nodefiles.Differ(t.Before, &now)) == 0, nil
}

func madeByInit(r *nodefiles.Record) bool { return r != nil && r.Use == nodefiles.UseInit }

// sameConfiguration refuses to continue what a run under another configuration
// has begun.
func (t *Init) sameConfiguration(ctx context.Context) error {
	if !madeByInit(t.Before) {
		return nil
	}
	differences := nodefiles.Differ(t.Before, &t.Now)
	if len(differences) == 0 || !begun(ctx, t.Files, t.Before) {
		return nil
	}
	return differs(differences)
}

func differs(list []nodefiles.Difference) error {
	var lines []string
	for _, d := range list {
		// Users know the setting without the kind of its document.
		if _, setting, ok := strings.Cut(d.Path, "."); ok && !strings.HasPrefix(d.Path, "patches/") {
			d.Path = setting
		}
		lines = append(lines, d.String())
	}
	return faults.CodeUnsafe.Fault("an earlier init of this node had another configuration, and this one cannot go on from there",
		errors.New(strings.Join(lines, "\n"))).With(
		faults.Say("run with the configuration of that time, which "+nodefiles.JournalPath+" holds"),
		faults.Here.Run("or start over, which deletes what that init made, including etcd's data",
			"hactl reset").Then("then the same command again"))
}

// begun says whether the run that wrote the record, or phases alone, made
// anything since that another configuration would not make, too.
func begun(ctx context.Context, on host.Files, r *nodefiles.Record) bool {
	certDir := r.Config["clusterConfiguration.certificatesDir"]
	files := nodefiles.Manifests()
	for _, name := range nodefiles.KubeconfigNames() {
		if name != "bootstrap-kubelet.conf" { // which only a join makes
			files = append(files, nodefiles.Conf(name))
		}
	}
	if certDir != "" {
		files = append(files, path.Join(certDir, "ca.crt"), path.Join(certDir, "sa.key"))
	}
	if r.EtcdDataDir != "" {
		files = append(files, nodefiles.WAL(r.EtcdDataDir))
	}
	return nodefiles.Any(ctx, on, files...)
}

// RecordedVersion returns the Kubernetes version that an earlier run took for the
// same label, "" if none did: a run that goes on must not find a new patch
// release.
func RecordedVersion(r *nodefiles.Record, label string) string {
	if !madeByInit(r) {
		return ""
	}
	version := r.Config["clusterConfiguration.kubernetesVersion"]
	_, wanted, _ := strings.Cut(label, "-") // "1" or "1.37"
	if wanted == "" || !strings.HasPrefix(version, "v"+wanted+".") {
		return ""
	}
	return version
}

// clusterDifferences lists what a given ClusterConfiguration asks for and the
// cluster does not have, one line each. What the given one leaves at its
// default asks for nothing.
func clusterDifferences(given, cluster *config.Cluster) ([]string, error) {
	plain := config.NewInit()
	plain.Default()
	var flat [3]map[string]string
	for i, c := range []*config.Cluster{given, cluster, &plain.Cluster} {
		one := *c
		one.HighAvailability = config.HighAvailability{} // SameLoadBalancer compares it
		docs, err := kubeadm.EncodeInit(&config.Init{Cluster: one})
		if err != nil {
			return nil, err
		}
		if flat[i], err = nodefiles.Flatten(docs, unrecorded...); err != nil {
			return nil, err
		}
	}
	asked, has, usual := flat[0], flat[1], flat[2]
	var list []string
	for _, path := range slices.Sorted(maps.Keys(asked)) {
		_, setting, _ := strings.Cut(path, ".")
		switch {
		case strings.HasPrefix(path, "initConfiguration."), asked[path] == usual[path], asked[path] == has[path]:
		case setting == "kubernetesVersion" && given.VersionIsLabel():
		case has[path] == "":
			list = append(list, fmt.Sprintf("%s: the file says %s, the cluster does not set it", setting, asked[path]))
		default:
			list = append(list, fmt.Sprintf("%s: the file says %s, the cluster has %s", setting, asked[path], has[path]))
		}
	}
	return list, nil
}
