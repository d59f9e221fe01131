package state

import (
	"context"
	"io/fs"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
)

const (
	recoveryMark = `{"kind":"going-back","began":"2027-01-01T00:00:00Z"}`
	stoppedMark  = `{"bootID":"1","stopped":true}`
)

// disk has files by their paths.
type disk map[string]string

func (d disk) ReadFile(_ context.Context, path string) ([]byte, error) {
	content, found := d[path]
	if !found {
		return nil, fs.ErrNotExist
	}
	return []byte(content), nil
}

func (d disk) ReadHead(ctx context.Context, path string, most int) ([]byte, error) {
	data, err := d.ReadFile(ctx, path)
	return data[:min(most, len(data))], err
}

func (d disk) Stat(ctx context.Context, path string) (host.Info, error) {
	_, err := d.ReadFile(ctx, path)
	return host.Info{}, err
}

func ops(list List) (found []Op) {
	for _, p := range list {
		found = append(found, p.Op)
	}
	return found
}

func TestAdvised(t *testing.T) {
	for name, c := range map[string]struct {
		reason       string
		files        disk
		all, advised []Op
	}{
		"Reboot": {"the user has stopped the host", disk{MaintenanceFile: stoppedMark}, []Op{Maintenance}, []Op{Maintenance}},
		"StoppedByRecovery": {"to resume it would start the data that is given up", disk{MaintenanceFile: stoppedMark, history.RecoveryFile: recoveryMark},
			[]Op{ClusterRecovery, Maintenance}, []Op{ClusterRecovery}},
		"DamagedRecovery": {"it is still a recovery", disk{MaintenanceFile: stoppedMark, history.RecoveryFile: "{"},
			[]Op{ClusterRecovery, Maintenance}, []Op{ClusterRecovery}},
		"OtherOperation": {"only the stop is hidden", disk{MaintenanceFile: stoppedMark, history.RecoveryFile: recoveryMark, UnitBeforeRecovery: "unit"},
			[]Op{ClusterRecovery, Recovery, Maintenance}, []Op{ClusterRecovery, Recovery}},
	} {
		t.Run(name, func(t *testing.T) {
			list := Unfinished(t.Context(), c.files, "")
			if diff := cmp.Diff([][]Op{c.advised, c.all}, [][]Op{ops(list.Advised()), ops(list)}); diff != "" {
				t.Errorf("%s: advised and all: -want +got\n%s", c.reason, diff)
			}
		})
	}
}

func TestRecoveryIsFinishedByTheOperator(t *testing.T) {
	files := disk{history.RecoveryFile: recoveryMark, MaintenanceFile: stoppedMark}
	got := Unfinished(t.Context(), files, "")[0].Action()
	if diff := cmp.Diff(faults.Operator.Run("finish it", "hactl cluster recover"), got); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
	if hints := Hints(t.Context(), files, Failure{Command: "hactl recover", Began: time.Unix(1800000000, 0)}); len(hints) > 0 {
		t.Errorf("a failed step of the recovery gets the hints %v", hints)
	}
	for _, mark := range []string{"", "{}", `{"kind":"split"}`, strings.Replace(recoveryMark, "going-back", "", 1)} {
		if p := Unfinished(t.Context(), disk{history.RecoveryFile: mark}, "").Of(ClusterRecovery); p == nil || p.Unreadable == "" {
			t.Errorf("the mark %q gives %+v", mark, p)
		}
	}
}
