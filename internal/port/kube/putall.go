package kube

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/internal/port/wait"
)

const (
	// limitName is the configuration field that all callers take their
	// limit from.
	limitName = "timeouts.kubernetesAPICall"
	// forbiddenGrace is how long an API server may still deny requests after
	// it has created its default roles: its authorizer learns of them through
	// a watch.
	forbiddenGrace = 5 * time.Second
	// roleHook is the post-start hook that creates the default roles
	// (k8s.io/kubernetes v1.37, pkg/registry/rbac/rest/storage_rbac.go).
	roleHook = "poststarthook/rbac/bootstrap-roles"
)

// Except is an API on which PutAll and MatchAll leave out the objects for which Leave
// returns true.
type Except struct {
	API
	Leave func(Object) bool
}

// wanted returns the objects that are not left out.
func wanted(api API, objs []Object) []Object {
	if e, ok := api.(Except); ok { // an option of the API, so that it reaches all phases
		return slices.DeleteFunc(slices.Clone(objs), e.Leave)
	}
	return objs
}

// PutAll puts the objects concurrently. It retries the errors of a server that is
// starting, until limit, and returns a *wait.TimeoutError then. Any other error
// is final; PutAll returns the first of them, with the name of the object. A
// limit of zero means none.
func PutAll(ctx context.Context, api API, limit time.Duration, objs ...Object) error {
	objs = wanted(api, objs)
	return forEach(ctx, api, limit, objs, func(ctx context.Context, i int) error { return api.Put(ctx, objs[i]) })
}

// MatchAll reports whether all objects exist with every field that is set in
// objs, so that PutAll would change nothing. Zero fields that JSON omits are not
// set. Fields that others have added, such as defaults of the server, data keys
// or labels, are ignored, but not fields that an earlier Put set and that are no
// longer set. MatchAll reads concurrently and retries as PutAll does.
func MatchAll(ctx context.Context, api API, limit time.Duration, objs ...Object) (bool, error) {
	objs = wanted(api, objs)
	same := make([]bool, len(objs))
	err := forEach(ctx, api, limit, objs, func(ctx context.Context, i int) (err error) {
		same[i], err = isAsWanted(ctx, api, objs[i])
		return err
	})
	return err == nil && !slices.Contains(same, false), err
}

func isAsWanted(ctx context.Context, api API, obj Object) (bool, error) {
	k, err := kindOfNamed(obj)
	if err != nil {
		return false, err
	}
	live := k.empty(obj)
	if err := api.Get(ctx, live); apierrors.IsNotFound(err) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	liveTree, err := encode(k, live)
	if err != nil {
		return false, err
	}
	want, err := desired(k, obj)
	return err == nil && matches(liveTree, want), err
}

// Replace creates obj, or replaces the object with its name, including fields
// that obj does not set. It retries as PutAll does.
func Replace(ctx context.Context, api API, limit time.Duration, obj Object) error {
	return Retry(ctx, api, limit, Title(obj), func(ctx context.Context) error {
		live, ok := obj.DeepCopyObject().(Object)
		if !ok {
			return fmt.Errorf("%T cannot be copied", obj)
		}
		err := api.Get(ctx, live)
		if apierrors.IsNotFound(err) {
			return api.Put(ctx, obj)
		}
		if err != nil {
			return err
		}
		obj.SetUID(live.GetUID())
		obj.SetResourceVersion(live.GetResourceVersion())
		return api.Update(ctx, obj)
	})
}

// Retry calls run and retries it as PutAll does. Errors name the call by name
// ("Secret kube-system/x").
func Retry(ctx context.Context, api API, limit time.Duration, name string, run func(context.Context) error) error {
	return retry(ctx, api, limit, []attempt{{name: name, run: run}})
}

// forEach is Retry for each object, concurrently; run gets the object's index.
func forEach(ctx context.Context, api API, limit time.Duration, objs []Object, run func(context.Context, int) error) error {
	calls := make([]attempt, len(objs))
	for i, obj := range objs {
		calls[i] = attempt{name: Title(obj), run: func(ctx context.Context) error { return run(ctx, i) }}
	}
	return retry(ctx, api, limit, calls)
}

type attempt struct {
	name string
	run  func(context.Context) error
	err  error // of the last attempt
}

// retry makes the calls concurrently, and retries transient errors.
func retry(ctx context.Context, api API, limit time.Duration, calls []attempt) error {
	if len(calls) == 0 {
		return nil
	}
	began := time.Now()
	return wait.For(ctx, limit, wait.Condition{
		What:      "the API server answers for " + names(calls),
		LimitName: limitName,
		Check: func(ctx context.Context) (bool, string, error) {
			var group sync.WaitGroup
			for i := range calls {
				group.Go(func() { calls[i].err = calls[i].run(ctx) })
			}
			group.Wait()
			var pending, final []attempt
			for _, c := range calls {
				switch {
				case c.err == nil:
				case transient(ctx, api, c.err, time.Since(began)):
					pending = append(pending, c)
				default:
					final = append(final, c)
				}
			}
			calls = pending
			if len(final) > 0 {
				return false, "", fmt.Errorf("%s: %w", names(final), final[0].err)
			}
			if len(pending) > 0 {
				return false, pending[0].err.Error(), nil
			}
			return true, "", nil
		},
	})
}

// transient reports whether the same call may soon succeed. A server that is
// starting has neither namespaces nor its default roles yet.
func transient(ctx context.Context, api API, err error, elapsed time.Duration) bool {
	switch {
	case Temporary(err), apierrors.IsConflict(err):
		return true
	case apierrors.IsForbidden(err):
		return elapsed < forbiddenGrace || rolesPending(ctx, api)
	case apierrors.IsNotFound(err):
		var status apierrors.APIStatus
		return errors.As(err, &status) && status.Status().Details != nil && status.Status().Details.Kind == "namespaces"
	}
	return false
}

// rolesPending reports whether the server is still creating its default roles.
// Every user may read its readiness.
func rolesPending(ctx context.Context, api API) bool {
	report, err := api.Raw(ctx, "/readyz?verbose")
	return err != nil || strings.Contains(string(report), "[-]"+roleHook)
}

func names(calls []attempt) string {
	if len(calls) == 1 {
		return calls[0].name
	}
	return fmt.Sprintf("%s and %d more", calls[0].name, len(calls)-1)
}

// Title names an object for people: "ConfigMap kube-system/coredns".
func Title(obj Object) string {
	kind := fmt.Sprintf("%T", obj)
	kind = kind[strings.LastIndex(kind, ".")+1:]
	if obj.GetNamespace() == "" {
		return kind + " " + obj.GetName()
	}
	return kind + " " + obj.GetNamespace() + "/" + obj.GetName()
}
