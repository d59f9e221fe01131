package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/certs/rotateca"
)

// maxKeyFile is the largest size of a supplied key or certificate, in bytes.
const maxKeyFile = 1 << 20

// RotateCA takes all hosts through the stages of a CA rotation. Without Finish or Rollback, it
// stops while the old keys are still trusted. From is a directory of this machine.
func RotateCA(ctx context.Context, in Input, o certs.RotateInput) (_ *Result, err error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	r := plan.CARotation{Keys: o.Keys, Finish: o.Finish, Rollback: o.Rollback, Force: o.Force}
	if o.From != "" {
		if r.Supplied, err = readKeys(o.From, r.Files()); err != nil {
			return nil, err
		}
	}
	return in.change(ctx, operation{
		plan: func(s *view.State) (*step.Plan, error) { return plan.RotateCA(in.Spec, s, in.Options, r) },
		verify: func(ctx context.Context, f *fleet.Fleet, result *Result) error {
			status, err := askRotation(ctx, f, result.Observers)
			if err != nil {
				return err
			}
			result.Notes = rotationNotes(status)
			return nil
		},
	})
}

// readKeys reads only the named files: the directory may also hold the key of a root CA.
func readKeys(dir string, names []string) (map[string][]byte, error) {
	files := map[string][]byte{}
	for _, name := range names {
		data, err := textfile.ReadRaw(filepath.Join(dir, name), maxKeyFile)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, faults.CodeUsage.Fault("cannot read "+name+" in "+dir, err, "check --from")
		}
		files[name] = data
	}
	if len(files) == 0 {
		return nil, faults.CodeUsage.Fault(dir+" has none of the keys to rotate", nil, "name the files like these: "+strings.Join(names, ", "))
	}
	return files, nil
}

func rotationNotes(status *rotateca.Result) (notes []string) {
	for _, d := range status.Dependents[:min(len(status.Dependents), report.Most)] {
		notes = append(notes, textfile.Foreign(fmt.Sprintf("%s %s depends on the old keys: %s", d.Kind, d.Name, d.Fix)))
	}
	if more := len(status.Dependents) - report.Most; more > 0 {
		notes = append(notes, fmt.Sprintf("so do %d more: hactl cluster rotate-ca --status -o json", more))
	}
	for _, note := range status.Notes {
		notes = append(notes, textfile.Foreign(note))
	}
	if !status.Rotation.Finished {
		notes = append(notes, "The old keys are still trusted. Next: hactl cluster kubeconfig, then hactl cluster rotate-ca --finish")
	}
	return notes
}

// RotationStatus returns where a CA rotation stands, and what depends on the old keys.
func RotationStatus(ctx context.Context, in Input) (*rotateca.Result, error) {
	planes := in.Spec.Present(spec.ControlPlane)
	f, err := fleet.Connect(ctx, planes, in.Access)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var names []string
	for _, h := range planes {
		names = append(names, h.Name)
	}
	return askRotation(ctx, f, names)
}

// askRotation returns the answer of the first control plane that has one.
func askRotation(ctx context.Context, f *fleet.Fleet, planes []string) (*rotateca.Result, error) {
	var problems failure.List
	for _, name := range planes {
		if err := f.Silent[name]; err != nil {
			problems.Add(name, err)
			continue
		}
		status, err := fleet.Ask[rotateca.Result](ctx, f.Host(name), "certs", "rotate-ca", "--status")
		if err == nil {
			status.KeyFile = "" // the user does not have to copy it
			return status, nil
		}
		problems.Add(name, err)
	}
	return nil, problems.Err()
}
