package staticpods

import (
	"context"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/port/cri"
)

const (
	// clientAfter is when an API server first tries to reach etcd.
	clientAfter = time.Second
	// firstWait and waitGrowth are the pauses between its tries (google.golang.org/grpc/backoff).
	firstWait, waitGrowth = time.Second, 1.6
	// givesUpAfter is how long it tries (k8s.io/apiserver v0.37, storagebackend/factory, dialTimeout).
	givesUpAfter = 20 * time.Second
	// replaceTakes is how long it takes until a new pod tries.
	replaceTakes = 2500 * time.Millisecond
)

// untilTry returns when an API server that has run for age tries again to reach etcd.
func untilTry(age time.Duration) time.Duration {
	at, pause := clientAfter, firstWait
	for at < age {
		at += pause
		pause = time.Duration(float64(pause) * waitGrowth)
	}
	if at > clientAfter+givesUpAfter { // it ends, and is started again
		at = clientAfter + givesUpAfter + replaceTakes
	}
	return at - age
}

// EtcdServes replaces this node's API server pod if the API server has waited for etcd for so
// long that its tries have become rare, and returns whether it did.
func (n Node) EtcdServes(ctx context.Context) (bool, error) {
	const component = "kube-apiserver"
	list, err := n.Runtime.Containers(ctx, cri.Filter{Namespace: metav1.NamespaceSystem, Name: component})
	if err != nil || len(list) == 0 {
		return false, err
	}
	if newest := list[0]; newest.State == cri.Running && untilTry(time.Since(newest.CreatedAt)) <= replaceTakes {
		return false, nil
	}
	return true, n.Recreate(ctx, component, 0)
}
