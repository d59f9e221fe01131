package upgrade

import (
	"context"
	"errors"
	"fmt"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/templates/patch"
)

// overriddenInKubelet returns a fault for each value that the run gives the kubelet's file, and
// that the kubelet would not use.
func (s *common) overriddenInKubelet(ctx context.Context, next []byte) ([]error, error) {
	files := s.Kubelet.Host
	live, err := readDocuments(ctx, files)
	if err != nil || live[kubeletFile] == nil {
		return nil, err
	}
	_, changes, err := patch.Merge([][]byte{live[kubeletFile]}, next, live[kubeletFile])
	settings := kubeletconf.Read(ctx, files)
	if len(changes) > 0 && !settings.Reads(ctx, files, kubeletFile) {
		return []error{faults.CodePreflight.Fault("the kubelet's new settings have no effect on this node",
			errors.New("it does not read "+kubeletFile), "correct its flag --config: systemctl cat kubelet")}, nil
	}
	var problems []error
	for _, c := range changes {
		o, found := settings.Override(ctx, files, c.Field)
		if !found || o.Is(c.Live) || c.Live == "" && (o.Is("0") || o.Is("false")) { // zero values are not written
			continue
		}
		problems = append(problems, faults.CodePreflight.Fault(
			"the kubelet's new "+textfile.Foreign(c.Field)+" has no effect on this node",
			fmt.Errorf("%s overrides it", textfile.Foreign(o.Source)),
			"remove it there, and restart the kubelet; to see where flags come from: systemctl cat kubelet"))
	}
	return problems, err
}

// kubeletFaults is overriddenInKubelet for what the tasks would write.
func (s *common) kubeletFaults(ctx context.Context) ([]error, error) {
	next, err := s.render(ctx)
	if err != nil {
		return nil, err
	}
	return s.overriddenInKubelet(ctx, next[kubeletFile])
}

// warnOverridden is for a node that follows the cluster's configuration, and may differ from it
// on purpose.
func (x *session) warnOverridden(problems []error, err error) error {
	for _, fault := range problems {
		x.notify(x.m.Warning(fault.Error()))
	}
	return err
}
