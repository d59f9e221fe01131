package upgrade

import (
	"context"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	kubeletconfig "k8s.io/kubelet/config/v1beta1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/wrongtype"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/node/kubelet"
	"github.com/hactl/hactl/templates/patch"
	"github.com/hactl/hactl/templates/staticpod"
)

const kubeletFile = config.KubeletDir + "/config.yaml"

// documents are files and workloads in JSON, by path or title.
type documents map[string][]byte

// patchTarget returns the name under which a file is patched.
func patchTarget(file string) string {
	if file == kubeletFile {
		return patch.KubeletConfiguration
	}
	return strings.TrimSuffix(path.Base(file), ".yaml")
}

// readDocuments reads the static pods and the kubelet's configuration, where they exist. They
// pass through their types, so that equal settings are spelled alike.
func readDocuments(ctx context.Context, files host.Files) (documents, error) {
	docs := documents{}
	for _, file := range append(nodefiles.Manifests(), kubeletFile) {
		data, err := nodefiles.ReadIfExists(ctx, files, file)
		switch {
		case err != nil, len(data) == 0:
		case file == kubeletFile:
			docs[file], err = normalize[kubeletconfig.KubeletConfiguration](data)
		default:
			docs[file], err = normalize[corev1.Pod](data)
		}
		if err != nil {
			return nil, faults.CodePreflight.Fault(file+" cannot be read", err, "correct it, then run the same command again")
		}
	}
	return docs, nil
}

func normalize[T corev1.Pod | kubeletconfig.KubeletConfiguration](data []byte) ([]byte, error) {
	var typed T
	if err := yaml.Unmarshal(data, &typed); err != nil {
		return nil, wrongtype.Locate[T](data, err)
	}
	return json.Marshal(&typed)
}

// render returns what the tasks would write. It changes nothing.
func (s *common) render(ctx context.Context) (documents, error) {
	files, task := host.NewOverlay(s.Kubelet.Host), s.Kubelet
	task.Host, task.Healthy = files, assumeHealthy
	task.Program = nil
	if err := workflow.Run(ctx, []workflow.Phase[kubelet.Task]{kubelet.ConfigPhase()}, &task, workflow.Options{}); err != nil {
		return nil, faults.CodePreflight.Fault("the kubelet's configuration cannot be made", app.WithoutPhase(err))
	}
	docs, err := readDocuments(ctx, files)
	if err != nil || s.pods.Worker {
		return docs, err
	}
	pods, err := s.pods.Manifests(ctx)
	if err != nil {
		return nil, err
	}
	for name, data := range pods {
		if docs[staticpod.Path(config.ManifestsDir, name)], err = normalize[corev1.Pod](data); err != nil {
			return nil, err
		}
	}
	workloads, err := addons.Workloads(ctx, &s.addons)
	maps.Copy(docs, workloads)
	return docs, err
}

// renderings are several versions of documents.
type renderings map[string][][]byte

// renderConfigs returns what configurations make of this node at the version that it runs: with
// the journal's patches, and then without, since a file may not have got them yet.
func (x *session) renderConfigs(ctx context.Context, fallbackVersion string, configs ...*config.Cluster) (renderings, error) {
	dry := *x
	dry.m, dry.output = app.NewMachine(x.app.Ports, true), silent()
	defer dry.close()
	dry.m.API, dry.m.Record = x.m.API, x.m.Record
	o, all := options{UpgradeNode: config.UpgradeNode{Etcd: true}}, renderings{}
	for _, cluster := range x.atOwnVersions(ctx, fallbackVersion, configs) {
		c, err := dry.nodeConfig(ctx, cluster, "", o)
		if err != nil {
			return nil, err
		}
		s := &common{NodeTasks: &app.NodeTasks{}}
		err = dry.fillTasks(ctx, s, c, o)
		if err == nil && !s.pods.Worker {
			err = addons.AdoptVersion(ctx, x.m.API, s.addons.Limit, s.addons.Cluster)
		}
		if err != nil {
			return nil, err
		}
		if !x.configuresSocket(ctx) { // the file is from before the socket moved there
			c.Node.CRISocket = ""
		}
		for _, set := range slices.Compact([]*patch.Set{s.Kubelet.Patches, nil}) {
			s.setPatches(set)
			docs, err := s.render(ctx)
			if err != nil {
				return nil, err
			}
			for name, doc := range docs {
				all[name] = append(all[name], doc)
			}
		}
	}
	return all, nil
}

func (x *session) configuresSocket(ctx context.Context) bool {
	var k kubeletconfig.KubeletConfiguration
	data, err := x.m.Host.ReadFile(ctx, kubeletFile)
	return err == nil && yaml.Unmarshal(data, &k) == nil && k.ContainerRuntimeEndpoint != ""
}

// atOwnVersions returns each configuration at the versions in this node's manifests. There are
// two after an interruption, and none on a worker.
func (x *session) atOwnVersions(ctx context.Context, fallback string, configs []*config.Cluster) []*config.Cluster {
	var versions []string
	for _, component := range staticpods.Components()[1:] {
		if pod, err := staticpod.Read(ctx, x.m.Host, config.ManifestsDir, component); err == nil {
			versions = append(versions, roster.Tag(staticpod.Main(pod).Image))
		}
	}
	versions = slices.DeleteFunc(slices.Compact(versions), func(v string) bool { return config.Installable(v) != nil })
	if len(versions) == 0 {
		versions = []string{fallback}
	}
	var list []*config.Cluster
	for _, given := range configs {
		for _, version := range versions {
			cluster := *given
			cluster.SetVersion(version)
			clearEtcdTag(&cluster) // its flags go with the tag that runs
			list = append(list, &cluster)
		}
	}
	return list
}
