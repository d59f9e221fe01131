//go:build linux

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

const (
	leases    = "https://127.0.0.1:6443/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
	leaseName = "plndr-cp-lock"
)

var errNoLease = errors.New("the Lease does not exist")

// lock follows the rules of client-go's leader election, whose package needs all typed clients.
type lock struct {
	client *http.Client
	name   string
	// seen is the Lease as it was last read, and seenAt when its version was new. Other hosts' clocks do not count.
	seen   coordinationv1.Lease
	seenAt time.Time
}

func newLock(name string) (*lock, error) {
	config, err := clientcmd.BuildConfigFromFlags("", "/etc/kubernetes/admin.conf")
	if err != nil {
		return nil, err
	}
	config.ServerName = "kubernetes"
	config.Timeout = renewDeadline
	client, err := rest.HTTPClientFor(config)
	return &lock{client: client, name: name}, err
}

// take gets or renews the Lease, unless another host has it.
func (l *lock) take(ctx context.Context) error {
	switch err := l.send(ctx, http.MethodGet, "/"+leaseName, nil); {
	case errors.Is(err, errNoLease):
		l.seen = coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Name: leaseName}}
		return l.send(ctx, http.MethodPost, "", l.heldBy(l.name))
	case err != nil:
		return err
	}
	if holder := *l.seen.Spec.HolderIdentity; holder != "" && holder != l.name && time.Since(l.seenAt) < leaseDuration {
		return errors.New("the Lease is held by " + holder)
	}
	return l.send(ctx, http.MethodPut, "/"+leaseName, l.heldBy(l.name))
}

func (l *lock) release() error {
	ctx := context.Background()
	if err := l.send(ctx, http.MethodGet, "/"+leaseName, nil); err != nil || *l.seen.Spec.HolderIdentity != l.name {
		return err
	}
	return l.send(ctx, http.MethodPut, "/"+leaseName, l.heldBy(""))
}

func (l *lock) heldBy(holder string) []byte {
	next := l.seen
	next.Spec.HolderIdentity = &holder
	next.Spec.RenewTime = new(metav1.NowMicro())
	next.Spec.LeaseDurationSeconds = new(int32(leaseDuration.Seconds()))
	data, _ := json.Marshal(next) // it has only plain fields
	return data
}

func (l *lock) send(ctx context.Context, method, path string, body []byte) error {
	request, err := http.NewRequestWithContext(ctx, method, leases+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	answer, err := l.client.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode == http.StatusNotFound {
		return errNoLease
	}
	if answer.StatusCode/100 != 2 {
		return fmt.Errorf("%s the Lease: %s", method, answer.Status)
	}
	var lease coordinationv1.Lease
	if err := json.NewDecoder(answer.Body).Decode(&lease); err != nil {
		return err
	}
	if lease.ResourceVersion != l.seen.ResourceVersion {
		l.seen = lease
		l.seenAt = time.Now()
	}
	return nil
}
