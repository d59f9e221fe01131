package rollout

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
)

// AppliedFile records the configuration that this node last received in full. It is in the
// kubelet's directory, so that kubeadm reset removes it, too. It can hold secrets.
const AppliedFile = config.KubeletDir + "/hactl-applied.yaml"

// Applied is the content of AppliedFile.
type Applied struct {
	// Config is nil on a node that has not changed since init or join.
	Config *config.Cluster
	// Signed is the time up to which signed rollouts are outdated for this node.
	Signed time.Time
	// ID is that of the rollout which brought Config. It is "" after an upgrade, which leaves
	// the names in certificates, units and load balancers as they were.
	ID string
}

type appliedFile struct {
	Config string    `json:"config"`
	Signed time.Time `json:"signed,omitzero"`
	ID     string    `json:"id,omitempty"`
}

// ReadApplied returns the zero Applied if the file does not exist.
func ReadApplied(ctx context.Context, files host.Files) (a Applied, err error) {
	var f appliedFile
	data, err := nodefiles.ReadIfExists(ctx, files, AppliedFile)
	if err == nil {
		err = yaml.Unmarshal(data, &f)
	}
	if err == nil && f.Config != "" {
		a.Config, err = decode(AppliedFile, f.Config)
	}
	if err != nil {
		return a, fmt.Errorf("read %s, which can be deleted: %w", AppliedFile, err)
	}
	a.Signed, a.ID = f.Signed, f.ID
	return a, nil
}

func (t *Task) writeApplied(ctx context.Context) error {
	previous, err := ReadApplied(ctx, t.Files)
	if err != nil {
		return err
	}
	docs, err := encode(t.Config)
	if err != nil {
		return err
	}
	id, err := t.got()
	if err != nil {
		return err
	}
	data, err := yaml.Marshal(appliedFile{ID: id, Config: string(docs), Signed: later(previous.Signed, t.Signed)})
	if err != nil {
		return err
	}
	return t.Files.WriteFile(ctx, AppliedFile, data, 0o600)
}

// historyLimit is the most entries of Rollout.History, and historyBytes their largest total
// size: a ConfigMap holds 1 MiB.
const (
	historyLimit = 8
	historyBytes = 256 << 10
)

// nextHistory returns the History of the rollout after r. The oldest entry stays longest,
// because nodes that have never followed still have it.
func (r *Rollout) nextHistory() []string {
	list := slices.Clone(r.History)
	if r.Before != "" && !slices.Contains(list, r.Before) {
		list = append(list, r.Before)
	}
	for len(list) > historyLimit || len(strings.Join(list, "")) > historyBytes {
		i := min(1, len(list)-1)
		list = slices.Delete(list, i, i+1)
	}
	return list
}

// Previous returns the configurations that the cluster had before, the latest first.
func (r *Rollout) Previous() ([]*config.Cluster, error) {
	var list []*config.Cluster
	for _, docs := range slices.Backward(append(slices.Clone(r.History), r.Before)) {
		if docs == "" || len(list) > historyLimit {
			continue
		}
		c, err := decode("ConfigMap kube-system/"+objectName, docs)
		if err != nil {
			return nil, err
		}
		list = append(list, c)
	}
	return list, nil
}
