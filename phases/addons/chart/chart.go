// Package chart installs and upgrades a release with the program helm. It keeps its state in labels
// of the release, shows no values, and uninstalls nothing.
package chart

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// workDir is in memory, and has the values and helm's own files while it runs.
	workDir = "/run/hactl-helm"
	// lockFile is held by helm itself, which outlives a hactl that is killed.
	lockFile = "/run/hactl-helm.lock"
	// abandoned is the age from which another tool's pending revision counts as left over.
	abandoned = time.Hour
	// minSecret is the length from which a value is hidden in helm's messages.
	minSecret = 4
	// maxMessage is how many bytes of the end of such a message are shown.
	maxMessage = 1500
)

// Task is what the phases work from.
type Task struct {
	Host host.Host
	API  kube.API
	// Server is the URL of this node's API server.
	Server string
	// Helm returns the path of the program, which it may have to download.
	Helm            func(context.Context) (string, error)
	Name, Namespace string
	// Archive is the file of the chart, and Values are YAML or JSON.
	Archive string
	Values  []byte
	ID      string
	// Limit is how long the release may take to become ready.
	Limit time.Duration
	// NoWait ends as soon as the objects exist, for charts whose hooks their pods wait for.
	NoWait bool
	// AllowDowngrade rolls a failed upgrade back even to another version of the chart.
	AllowDowngrade bool
	// RollbackTo is the revision that RollbackPhases go back to.
	RollbackTo int
	Now        func() time.Time

	// Release is the state that the phases have seen last.
	Release Release
	// revisions are the Secrets of the release, by their numbers.
	revisions map[int]corev1.Secret
}

// Phases returns the phases of node chart.
func Phases() []workflow.Phase[Task] {
	return []workflow.Phase[Task]{repairPhase(), {
		Name: "release", Title: "install or upgrade the release, and wait for it",
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			err := t.read(ctx)
			return workflow.DoneIf(t.Release.Is(t.ID), err)
		},
		Apply: upgrade,
	}}
}

func repairPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "repair", Title: "discard a revision that was left pending",
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			err := t.read(ctx)
			return workflow.DoneIf(!t.Release.Pending(), err)
		},
		Apply: repair,
	}
}

func (t *Task) read(ctx context.Context) error {
	var secrets corev1.SecretList
	if err := t.API.List(ctx, &secrets, t.Namespace, "owner=helm,name="+t.Name); err != nil {
		return fmt.Errorf("read the release %s: %w", t.Name, err)
	}
	t.Release, t.revisions = Release{}, map[int]corev1.Secret{}
	for _, s := range secrets.Items {
		number, _ := strconv.Atoi(s.Labels["version"]) // as in With
		t.Release, t.revisions[number] = t.Release.With(s.Labels), s
	}
	return nil
}

func (t *Task) revision(number int) (Revision, error) {
	return DecodeRevision(t.revisions[number].Data["release"])
}

// repair deletes the record of the pending revision, because helm has no command for it
// (helm/helm#8987). The next upgrade adopts the objects that this revision has created.
func repair(ctx context.Context, t *Task) error {
	if _, err := t.Host.Exec(ctx, "flock", lockFile, "true"); err != nil {
		return fmt.Errorf("wait for the helm of an earlier run: %w", err)
	}
	if err := t.read(ctx); err != nil || !t.Release.Pending() {
		return err
	}
	r, latest := t.Release, t.revisions[t.Release.Revision]
	own := r.Own || r.Status == "pending-rollback" && r.ID != ""
	if !own && t.Now().Sub(latest.CreationTimestamp.Time) < abandoned {
		return faults.CodeUnsafe.Fault("another tool is changing the release "+t.Name,
			errors.New("its status is "+textfile.Foreign(r.Status))).With(
			faults.Say("wait for it; if that tool is to keep the release, set handOver: true"),
			faults.AnyControlPlane.Run("if it was killed", "kubectl delete secret --namespace "+t.Namespace+" "+latest.Name))
	}
	if err := t.API.Delete(ctx, &latest); err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("delete the pending revision %d: %w", r.Revision, err)
	}
	return nil
}

func upgrade(ctx context.Context, t *Task) error {
	return t.withHelm(ctx, func(helm string) error {
		waits, err := t.decideWait(ctx, helm)
		if err != nil {
			return err
		}
		argv, err := t.command(ctx, helm, "upgrade", workDir)
		if err != nil {
			return err
		}
		before := t.Release
		labels := fmt.Sprintf("%s=%s,%s=%d", IDLabel, t.ID, RevisionLabel, before.Revision+1)
		workflow.Report(ctx, "helm upgrade --install "+t.Name+t.waitsBehind(ctx))
		err = t.run(ctx, slices.Concat(argv, waits, []string{"--install", "--create-namespace", "--reset-values", "--labels", labels}))
		if helmErr, failed := errors.AsType[*helmError](err); failed {
			helmErr.message += t.waitsBehind(ctx)
			return t.undoUpgrade(ctx, helm, before, err)
		}
		return err
	})
}

// withHelm calls do with the path of the program, and then removes helm's files.
func (t *Task) withHelm(ctx context.Context, do func(helm string) error) error {
	helm, err := t.Helm(ctx)
	if err != nil {
		return err
	}
	err = do(helm)
	return errors.Join(err, t.Host.RemoveAll(context.WithoutCancel(ctx), workDir))
}

// helmError is helm's message, without the values.
type helmError struct{ message string }

func (e *helmError) Error() string { return e.message }

// run runs a command of helm that changes the release. The release gets back each field that it
// sets, whoever has changed that since. A release that helm has applied on the client's side keeps that
// method, because the server rejects some manifests that work with it (helm/helm#31529).
func (t *Task) run(ctx context.Context, argv []string) error {
	method := []string{"--server-side=true", "--force-conflicts"}
	inEffect, err := t.revision(t.Release.InEffect)
	if err == nil && !inEffect.ServerSide {
		method = []string{"--server-side=false"}
	}
	_, err = t.Host.Exec(ctx, slices.Concat([]string{"flock", "--no-fork", lockFile}, argv, method, []string{
		"--timeout", t.Limit.String(),
		"--kubeconfig", nodefiles.Conf("admin.conf"), "--kube-apiserver", t.Server,
	})...)
	if exit, failed := errors.AsType[*host.ExitError](err); failed {
		return &helmError{t.message(exit.Stderr)}
	}
	return err
}

// isolated returns the start of a command line of helm that reads no settings of the user's.
func isolated(helm, dir string) []string {
	return []string{"env", "HELM_DRIVER=secret", "HELM_CACHE_HOME=" + dir, "HELM_CONFIG_HOME=" + dir, "HELM_DATA_HOME=" + dir, helm}
}

// command writes the values to a directory, and returns a command line of helm for the chart.
func (t *Task) command(ctx context.Context, helm, verb, dir string) ([]string, error) {
	argv := append(isolated(helm, dir), verb, t.Name, t.Archive, "--namespace", t.Namespace, "--values", dir+"/values")
	// Helm ignores a last line without an end if its length is a multiple of 4096 (helm/helm#32506).
	return argv, t.Host.WriteFile(ctx, dir+"/values", slices.Concat(t.Values, []byte("\n")), 0o600)
}

// Render returns the release's manifest for a version of Kubernetes. It needs no cluster. It leaves
// the archive at t.Archive, and the values in dir.
func (t *Task) Render(ctx context.Context, helm, dir, version string, archive []byte) ([]byte, error) {
	if err := t.Host.WriteFile(ctx, t.Archive, archive, 0o600); err != nil {
		return nil, err
	}
	return t.template(ctx, helm, dir, version)
}

func (t *Task) template(ctx context.Context, helm, dir, version string) ([]byte, error) {
	argv, err := t.command(ctx, helm, "template", dir)
	if err != nil {
		return nil, err
	}
	out, err := t.Host.Probe(ctx, append(argv, "--kube-version", version, "--skip-tests", "--kubeconfig", "/dev/null")...)
	if exit, failed := errors.AsType[*host.ExitError](err); failed {
		err = errors.New(t.message(exit.Stderr))
	}
	return out, err
}

// message returns helm's error without the values, which it and the API server may quote.
func (t *Task) message(stderr string) string {
	var values any
	_ = yaml.Unmarshal(t.Values, &values) // what has no structure has no leaves
	secrets := leaves(values)
	slices.SortFunc(secrets, func(a, b string) int { return len(b) - len(a) })
	for _, s := range secrets {
		if len(s) >= minSecret {
			stderr = strings.ReplaceAll(stderr, s, "[value]")
		}
	}
	if _, rest, found := strings.Cut(stderr, "Error: "); found {
		stderr = rest
	}
	text := strings.Join(strings.Fields(stderr), " ")
	return strings.ToValidUTF8(text[max(0, len(text)-maxMessage):], "")
}

// leaves returns each string and number in decoded values, in the forms in which messages have them.
func leaves(value any) (list []string) {
	switch v := value.(type) {
	case map[string]any:
		for _, item := range v {
			list = append(list, leaves(item)...)
		}
	case []any:
		for _, item := range v {
			list = append(list, leaves(item)...)
		}
	case float64:
		list = []string{strconv.FormatFloat(v, 'f', -1, 64), fmt.Sprint(v)}
	case string:
		if list = append(strings.Split(v, "\n"), strings.Trim(strconv.Quote(v), `"`)); len(v) >= minSecret {
			list = append(list, base64.StdEncoding.EncodeToString([]byte(v)))
		}
	}
	return list
}
