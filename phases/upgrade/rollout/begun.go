package rollout

import (
	"context"
	"fmt"
	"slices"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// BegunFile has the configurations that this node began to get, until it has the latest one:
// after an interruption, a part of it may have any of them. It can hold secrets.
const BegunFile = "/var/lib/hactl/begun.yaml"

// Begun returns the configurations of interrupted runs.
func Begun(ctx context.Context, files host.Files) ([]*config.Cluster, error) {
	docs, err := readBegun(ctx, files)
	var list []*config.Cluster
	for _, d := range docs {
		c, err := decode(BegunFile, d)
		if err != nil {
			return nil, err
		}
		list = append(list, c)
	}
	return list, err
}

func readBegun(ctx context.Context, files host.Files) (docs []string, err error) {
	data, err := nodefiles.ReadIfExists(ctx, files, BegunFile)
	if err == nil {
		err = yaml.Unmarshal(data, &docs)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s, which can be deleted: %w", BegunFile, err)
	}
	return docs, nil
}

// decode reads what encode has written.
func decode(source, docs string) (*config.Cluster, error) {
	d, err := kubeadm.DecodeStored(source, []byte(docs))
	if err != nil {
		return nil, fmt.Errorf("read an earlier configuration: %w", err)
	}
	if d.Init == nil {
		return nil, fmt.Errorf("read an earlier configuration: %s has no ClusterConfiguration", source)
	}
	d.Init.Cluster.Default()
	return &d.Init.Cluster, nil
}

// BeginPhase notes what the next phases give this node.
func BeginPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "begin", Title: "note what begins", Hidden: true, Worker: true, Writes: []string{BegunFile}, Skip: (*Task).imagined,
		Apply: func(ctx context.Context, t *Task) error {
			docs, err := readBegun(ctx, t.Files)
			if err != nil {
				return err
			}
			now, err := encode(t.Config)
			if err != nil || slices.Contains(docs, string(now)) {
				return err
			}
			data, err := yaml.Marshal(append(docs, string(now)))
			if err != nil {
				return err
			}
			return t.Files.WriteFile(ctx, BegunFile, data, 0o600)
		},
	}
}

// EndPhase records in AppliedFile what this node has now, and forgets what BeginPhase has noted.
func EndPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "end", Title: "note that it has ended", Hidden: true, Worker: true, Skip: (*Task).imagined,
		Writes: []string{AppliedFile},
		Apply: func(ctx context.Context, t *Task) error {
			if err := t.writeApplied(ctx); err != nil {
				return err
			}
			return t.Files.Remove(ctx, BegunFile)
		},
	}
}

func (t *Task) imagined() string {
	if t.DryRun {
		return "a dry run changes nothing"
	}
	return ""
}
