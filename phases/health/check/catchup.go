package check

import (
	"context"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// watchPatience is how long the controllers, kube-proxy and CoreDNS may take to see a new object. After several restarts
// of the only API server, each of their watches pauses for up to a minute, and once more if it then has to list again.
const watchPatience = 3 * time.Minute

// catchUp is the patience for a path that depends on such a watch.
func (t *Task) catchUp() time.Duration { return min(t.Limit, watchPatience) }

// tryAllAndCatchUp tries the paths. If nothing fails but the new Service, its name and the new policy, those get more time.
func (t *Task) tryAllAndCatchUp(ctx context.Context, attempts []attempt) []Path {
	began := time.Now()
	paths := tryAll(ctx, t.patience(), attempts)
	var places []int
	var again []attempt
	for i, path := range paths {
		if path.State != Broken {
			continue
		}
		if !slices.Contains([]Kind{Service, DNS, Policy}, path.Kind) {
			return paths
		}
		places, again = append(places, i), append(again, attempts[i])
	}
	if left := t.catchUp() - time.Since(began); left > 0 {
		for i, path := range tryAll(ctx, left, again) {
			paths[places[i]] = path
		}
	}
	return paths
}

const (
	// youngProxy is the age below which a kube-proxy is not restarted. Its pauses have not grown long yet, and the
	// kubelet delays the start of a container that ends again so soon.
	youngProxy = time.Minute
	// proxyGrace is how long kube-proxy may take to end.
	proxyGrace = 5 * time.Second
)

// restartLateProxy ends the pause of a kube-proxy that has not seen the new Service, and so still sends traffic to
// pods that are gone. Its rules stay meanwhile. It returns a broken path if no new kube-proxy runs afterwards.
func (p *prober) restartLateProxy(ctx context.Context, attempts []attempt) []Path {
	if !p.RestartProxy || p.pod == nil || !p.Setup.Service.IsValid() {
		return nil
	}
	old, runs := p.proxy(ctx)
	if !runs || time.Since(old.CreatedAt) < youngProxy {
		return nil
	}
	if awaitServiceRules(ctx, p.pod.Dial, p.Setup.Service) || !reachesAPI(ctx, attempts) {
		return nil
	}
	workflow.Report(ctx, "restarting kube-proxy, which has not seen the new Service")
	if p.Runtime.StopContainer(ctx, old.ID, proxyGrace) != nil {
		return nil // the paths show whether it catches up
	}
	err := wait.For(ctx, p.patience(), wait.Condition{
		What: "kube-proxy runs again",
		Check: func(ctx context.Context) (bool, string, error) {
			_, runs := p.proxy(ctx)
			return runs, "", nil
		},
	})
	if err != nil {
		return []Path{Path{Kind: Service, From: p.Node}.with(Broken, textfile.Foreign(err.Error()))}
	}
	return nil
}

// proxy returns the newest container of this node's kube-proxy, and whether that runs.
func (p *prober) proxy(ctx context.Context) (c cri.Container, runs bool) {
	list, err := p.Runtime.Containers(ctx, cri.Filter{Namespace: metav1.NamespaceSystem, Name: proxyName})
	if err != nil || len(list) == 0 {
		return c, false
	}
	return list[0], list[0].State == cri.Running
}

// reachesAPI reports whether the paths to the API work that need no Service. Without the endpoint, a new kube-proxy
// would learn nothing. Without the servers behind the new Service, that fails whatever the proxy knows.
func reachesAPI(ctx context.Context, attempts []attempt) bool {
	isEndpoint := func(a attempt) bool { return a.Kind == Endpoint }
	direct := slices.DeleteFunc(slices.Clone(attempts), func(a attempt) bool {
		isServer := a.Kind == PodToAPI && a.To != ""
		return !isServer && !isEndpoint(a)
	})
	fails := func(p Path) bool { return p.State != Works }
	return slices.ContainsFunc(direct, isEndpoint) && !slices.ContainsFunc(tryAll(ctx, 0, direct), fails)
}
