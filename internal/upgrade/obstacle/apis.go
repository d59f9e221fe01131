package obstacle

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
)

// Requested has the deprecated resources that clients have used since the API servers started,
// as "group/version/resource", each with the minor version for which its removal is announced.
type Requested map[string]string

// requestedLine matches a stable metric. Labels are always sorted.
var requestedLine = regexp.MustCompile(
	`apiserver_requested_deprecated_apis\{group="([\w.-]*)",removed_release="([\d.]*)",resource="([\w.-]+)",[^}]*version="(\w+)"\} 1`)

// ReadRequested asks every API server. The error has a warning for each one that does not answer.
func ReadRequested(ctx context.Context, api kube.API, through func(url string) kube.API) (Requested, error) {
	used := Requested{}
	return used, eachMetrics(ctx, api, through, "which deprecated APIs are used", func(metrics string) {
		for _, found := range requestedLine.FindAllStringSubmatch(metrics, -1) {
			used[path.Join(found[1], found[4], found[3])] = found[2]
		}
	})
}

var staleTokensLine = regexp.MustCompile(`(?m)^serviceaccount_stale_tokens_total (\S+)$`)

// StaleTokens returns how many requests since the API servers started came with a token that its
// client should have read again. The error is as that of ReadRequested.
func StaleTokens(ctx context.Context, api kube.API, through func(url string) kube.API) (sum float64, err error) {
	err = eachMetrics(ctx, api, through, "whether clients keep their tokens for more than an hour", func(metrics string) {
		if found := staleTokensLine.FindStringSubmatch(metrics); found != nil {
			count, _ := strconv.ParseFloat(found[1], 64)
			sum += count
		}
	})
	return sum, err
}

// eachMetrics visits the metrics of every API server. Question completes "cannot tell".
func eachMetrics(ctx context.Context, api kube.API, through func(url string) kube.API, question string, visit func(string)) error {
	pods, failed := roster.Pods(ctx, api, roster.APIServer)
	for i, pod := range pods {
		metrics, err := get(ctx, through(roster.ServerURL(&pods[i])), "/metrics")
		if err != nil {
			failed = errors.Join(failed, faults.Warningf("cannot tell %s on %s: %v", question, pod.Spec.NodeName, err))
		}
		visit(string(metrics))
	}
	return failed
}

// APIs warns of clients that use what a release removes: they may have been updated since. It
// refuses stored objects that the release cannot read.
func APIs(ctx context.Context, api kube.API, used Requested, r release.Release) error {
	var errs []error
	removed := map[string]bool{}
	for _, a := range r.RemovedAPIs {
		for _, resource := range a.Resources {
			name := path.Join(a.GroupVersion, resource)
			if removed[name] = true; a.Replacement == "" {
				errs = append(errs, stored(ctx, api, name, r))
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(used)) {
		if removed[name] || used[name] == r.Minor() {
			errs = append(errs, faults.Warningf(
				"v%s no longer serves %s, which a client has used: the audit log marks it with k8s.io/deprecated", r.Minor(), name))
		}
	}
	return errors.Join(errs...)
}

func stored(ctx context.Context, api kube.API, resource string, r release.Release) error {
	var list metav1.PartialObjectMetadataList
	data, err := get(ctx, api, "/apis/"+resource+"?limit=1")
	if err == nil {
		err = json.Unmarshal(data, &list)
	}
	switch {
	case err != nil && !apierrors.IsNotFound(err):
		return faults.Warningf("cannot tell whether objects of %s exist: %v", resource, err)
	case len(list.Items) > 0:
		return faults.CodePreflight.Fault("v"+r.Minor()+" cannot read the stored objects of "+resource, nil,
			"save and delete them before the upgrade")
	}
	return nil
}

func get(ctx context.Context, api kube.API, path string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, wait.Busy)
	defer cancel()
	return api.Raw(ctx, path)
}
