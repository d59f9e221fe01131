package autorenew

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/nodecerts"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// Run is the input of RunPhases and ReportPhases.
type Run struct {
	Host host.Host
	// Node is this node's name, CertDir its certificates directory.
	Node, CertDir string
	// Renew renews the certificates of a control plane that are past their time, and
	// returns the names of those that it renewed. Nil on a worker.
	Renew func(ctx context.Context) ([]string, error)
	// API is the cluster's, through its endpoint; nil on an etcd host.
	API kube.API
	// RestartServer restarts this node's API server, unless the API needs it; nil means never. Dial connects to it.
	RestartServer func(ctx context.Context) error
	Dial          apiprobe.Dial
	// Metrics is the directory for the file with metrics, "" for none.
	Metrics string
	Now     func() time.Time

	Record Record
}

// RunPhases renews what is past its time.
func RunPhases() []workflow.Phase[Run] {
	return []workflow.Phase[Run]{
		{
			Name: "renew", Title: "renew certificates that are past 70 % of their life", Skip: func(r *Run) string {
				if r.Renew == nil {
					return "the kubelet of a worker renews its certificate itself"
				}
				return ""
			},
			Apply: renew,
		},
		{Name: "loopback", Title: "check the loopback certificate of the API server", Hidden: true, Apply: renewLoopback},
		{Name: "kubelet", Title: "check the certificates of the kubelet", Apply: kubelet},
		{Name: "authorities", Title: "check the CAs", Apply: authorities},
		{Name: "others", Title: "check the certificates that others must renew", Apply: leftOver},
	}
}

// past returns the certificates of which more than a part of their life has passed.
func (r *Run) past(ctx context.Context, part float64) []nodecerts.Certificate {
	return slices.DeleteFunc(nodecerts.Read(ctx, r.Host, r.CertDir), func(c nodecerts.Certificate) bool {
		return c.Expires == nil || float64(r.Now().Sub(*c.Begins)) < part*float64(c.Expires.Sub(*c.Begins))
	})
}

// renew lets one node of the cluster renew at a time. Without an API server, there is
// nothing that the other nodes could still serve.
func renew(ctx context.Context, r *Run) error {
	if len(r.due(ctx)) == 0 {
		return nil
	}
	taking, stop := context.WithCancel(ctx)
	defer stop()
	held, end, err := r.takeTurn(taking)
	if err != nil {
		return err
	}
	r.Record.Renewed, err = r.Renew(held)
	if lost := context.Cause(held); err != nil && errors.Is(lost, membership.ErrTurnLost) {
		err = lost
	}
	var locked *host.LockedError
	if !errors.As(err, &locked) { // a command that has locked this node may have its turn, too
		end()
	}
	return err
}

// due returns the certificates that are past their time, except those which the kubelet renews.
func (r *Run) due(ctx context.Context) []nodecerts.Certificate {
	selfSigned := kubeletconf.Read(ctx, r.Host).SelfSignedCert()
	return slices.DeleteFunc(r.past(ctx, Past), func(c nodecerts.Certificate) bool {
		return c.Authority || ofKubelet(c) && c.Path != selfSigned
	})
}

func (r *Run) takeTurn(ctx context.Context) (held context.Context, end func(), _ error) {
	if r.API == nil { // etcd loads new certificates without a restart
		return ctx, func() {}, nil
	}
	if err := kube.Confirm(ctx, r.API).Err; err != nil {
		workflow.Warn(ctx, "no API server answers, so this node renews without waiting for others: "+err.Error())
		return ctx, func() {}, nil
	}
	return membership.Turn{
		API: r.API, Name: r.Node, Now: r.Now, What: "this node may renew its certificates", Limit: 30 * time.Minute,
		Again: "then run the same command again",
	}.Hold(ctx)
}

// leftOver returns a fault for a certificate that is still due after the renewal. Nothing else would
// say that it is going to expire.
func leftOver(ctx context.Context, r *Run) error {
	for _, c := range r.due(ctx) {
		if ofKubelet(c) || r.Renew == nil {
			continue
		}
		return faults.CodeFailed.Fault("this node cannot renew "+c.Path, errors.New("it ends at "+c.Expires.Format(time.RFC3339)),
			"get a new one from its issuer", "for the etcd hosts of a cluster's file: hactl cluster renew all")
	}
	return nil
}

func ofKubelet(c nodecerts.Certificate) bool {
	return c.Name == nodecerts.KubeletClient || c.Name == nodecerts.KubeletServing
}

// kubelet judges the certificates that the kubelet renews itself. The one that it has
// signed itself is replaced if it starts without the file.
func kubelet(ctx context.Context, r *Run) error {
	settings := kubeletconf.Read(ctx, r.Host)
	for _, c := range r.past(ctx, Past) {
		switch {
		case c.Path == settings.SelfSignedCert() && settings.TLSCertFile == "" && r.Renew == nil:
			for _, file := range []string{c.Path, strings.TrimSuffix(c.Path, ".crt") + ".key"} {
				if err := r.Host.Remove(ctx, file); err != nil {
					return err
				}
			}
			if err := r.Host.Services().Restart(ctx, config.KubeletUnit); err != nil {
				return fmt.Errorf("restart the kubelet, so that it makes a new serving certificate: %w", err)
			}
			r.Record.Renewed = append(r.Record.Renewed, c.Name)
		case ofKubelet(c) && path.Dir(c.Path) == settings.CertDir:
			if late := r.past(ctx, 0.95); slices.ContainsFunc(late, func(l nodecerts.Certificate) bool { return l.Path == c.Path }) {
				return faults.CodeFailed.Fault("the kubelet has not renewed "+c.Path, errors.New(c.Name+" ends at "+c.Expires.Format(time.RFC3339)), c.Renewal()...)
			}
		}
	}
	return nil
}

// ending is how long before its end a CA must be renewed, unless its whole life is short.
const ending = 30 * 24 * time.Hour

// authorities returns a fault if a CA of the cluster ends soon. No timer renews it, because that
// takes the same command on every node, and no certificate outlives it.
func authorities(ctx context.Context, r *Run) error {
	for _, c := range r.past(ctx, 0.95) {
		if slices.Contains([]string{"ca", "front-proxy-ca", "etcd/ca"}, c.Name) && c.Expires.Sub(r.Now()) < ending {
			return faults.CodeFailed.Fault("the CA in "+c.Path+" ends at "+c.Expires.Format(time.RFC3339), errors.New("everything that it has signed ends with it"),
				"renew it, on each node: hactl certs renew "+strings.ReplaceAll(c.Name, "/", "-"))
		}
	}
	return nil
}
