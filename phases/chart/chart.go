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

	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/host"
	"github.com/hactl/hactl/phases/port/kube"
	"github.com/hactl/hactl/phases/shared/nodefiles"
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
	Now   func() time.Time

	// Release is the state that the phases have seen last.
	Release Release
	latest  corev1.Secret
}

// Phases is node chart.
func Phases() []phases.Phase[Task] {
	return []phases.Phase[Task]{{
		Name: "repair", Title: "discard a revision that was left pending",
		Observe: func(ctx context.Context, t *Task) (phases.State, error) {
			err := t.read(ctx)
			return phases.DoneIf(!t.Release.Pending(), err)
		},
		Apply: repair,
	}, {
		Name: "release", Title: "install or upgrade the release, and wait for it",
		Observe: func(ctx context.Context, t *Task) (phases.State, error) {
			err := t.read(ctx)
			return phases.DoneIf(t.Release.Is(t.ID), err)
		},
		Apply: upgrade,
	}}
}

func (t *Task) read(ctx context.Context) error {
	var secrets corev1.SecretList
	if err := t.API.List(ctx, &secrets, t.Namespace, Selector+",name="+t.Name); err != nil {
		return fmt.Errorf("read the release %s: %w", t.Name, err)
	}
	t.Release = Release{}
	for _, s := range secrets.Items {
		if t.Release = t.Release.With(s.Labels); s.Labels["version"] == strconv.Itoa(t.Release.Revision) {
			t.latest = s
		}
	}
	return nil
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
	r := t.Release
	own := r.Own || r.Status == "pending-rollback" && r.ID != ""
	if !own && t.Now().Sub(t.latest.CreationTimestamp.Time) < abandoned {
		return phases.CodeUnsafe.Fault("another tool is changing the release "+t.Name, errors.New("its status is "+phases.Foreign(r.Status)),
			"wait for it; if that tool is to keep the release, set handOver: true",
			"if it was killed: kubectl delete secret --namespace "+t.Namespace+" "+t.latest.Name)
	}
	if err := t.API.Delete(ctx, &t.latest); err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("delete the pending revision %d: %w", r.Revision, err)
	}
	return nil
}

func upgrade(ctx context.Context, t *Task) (err error) {
	helm, err := t.Helm(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, t.Host.RemoveAll(context.WithoutCancel(ctx), workDir)) }()
	argv, err := t.command(ctx, helm, "upgrade", workDir)
	if err != nil {
		return err
	}
	argv = append(append([]string{"flock", "--no-fork", lockFile}, argv...),
		"--install", "--create-namespace", "--reset-values", "--wait", "--wait-for-jobs", "--timeout", t.Limit.String(),
		"--labels", fmt.Sprintf("%s=%s,%s=%d", IDLabel, t.ID, RevisionLabel, t.Release.Revision+1),
		"--kubeconfig", nodefiles.Conf("admin.conf"), "--kube-apiserver", t.Server,
	)
	if t.Release.Works { // for a first installation, that would uninstall
		argv = append(argv, "--rollback-on-failure")
	}
	phases.Report(ctx, "helm upgrade --install "+t.Name)
	_, err = t.Host.Exec(ctx, argv...)
	if exit, failed := errors.AsType[*host.ExitError](err); failed {
		return phases.CodeFailed.Fault("helm cannot deploy the release "+t.Name, errors.New(t.message(exit.Stderr)),
			"correct its values or its version; if it only needs more time, raise its timeout",
			"see why pods do not start: kubectl events --types Warning --namespace "+t.Namespace)
	}
	return err
}

// command writes the values to a directory, and returns a command line of helm that reads no
// settings of the user's.
func (t *Task) command(ctx context.Context, helm, verb, dir string) ([]string, error) {
	return []string{
		"env", "HELM_DRIVER=secret", "HELM_CACHE_HOME=" + dir, "HELM_CONFIG_HOME=" + dir, "HELM_DATA_HOME=" + dir,
		helm, verb, t.Name, t.Archive, "--namespace", t.Namespace, "--values", dir + "/values",
	}, t.Host.WriteFile(ctx, dir+"/values", t.Values, 0o600)
}

// Render returns the release's manifest for a version of Kubernetes. It needs no cluster. It leaves
// the archive at t.Archive, and the values in dir.
func (t *Task) Render(ctx context.Context, helm, dir, version string, archive []byte) ([]byte, error) {
	if err := t.Host.WriteFile(ctx, t.Archive, archive, 0o600); err != nil {
		return nil, err
	}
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
