package cluster

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/cluster/export"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/shell"
)

// Merged is the result of MergeKubeconfig.
type Merged struct {
	File    string `json:"file"`
	Context string `json:"context"`
	// Current says that kubectl uses the context by default.
	Current bool `json:"current"`
	// Expires is when its client certificate ends.
	Expires time.Time `json:"expires,omitzero"`
}

// Text writes the result for people.
func (r *Merged) Text(w io.Writer) error {
	next := "kubectl get nodes"
	if !r.Current {
		next = shell.Quote("kubectl", "config", "use-context", r.Context)
	}
	p := report.To(w)
	p.Line("%s has the context %s. Next: %s", r.File, r.Context, next)
	if !r.Expires.IsZero() {
		p.Line("%s", app.ExpiryNote("Its certificate", r.Expires, "run the same command again"))
	}
	return p.Err
}

// MergeKubeconfig adds the result of Kubeconfig to the user's own, as a cluster, a user and a context
// of one name; "" chooses it. It replaces no entry of another cluster.
func MergeKubeconfig(ctx context.Context, in Input, u User, name string) (*Merged, error) {
	var usual config.Cluster
	if usual.Default(); name == "" && in.Spec.Cluster.Name == usual.Name {
		name = "hactl-" + export.Endpoint(in.Spec).Host
	}
	name = cmp.Or(name, in.Spec.Cluster.Name)
	r := &Merged{Context: name}
	text, err := issue(ctx, in, u, func(issued *clientcmdapi.Config) (kubectlTarget, error) {
		entry, err := r.merge(issued)
		if err != nil {
			return kubectlTarget{}, err
		}
		endpoint := issued.Clusters[issued.Contexts[issued.CurrentContext].Cluster]
		return kubectlTarget{Cluster: entry, name: name, isDetour: isDetour(entry, endpoint)}, nil
	})
	if err != nil {
		return nil, err
	}
	r.Expires = app.KubeconfigExpiry(text)
	return r, nil
}

// merge writes the entries for r.Context, and returns that of the cluster.
func (r *Merged) merge(issued *clientcmdapi.Config) (*clientcmdapi.Cluster, error) {
	name := r.Context
	chosen := cmp.Or(issued.Contexts[issued.CurrentContext], &clientcmdapi.Context{})
	cluster, user := issued.Clusters[chosen.Cluster], issued.AuthInfos[chosen.AuthInfo]
	if cluster == nil || user == nil {
		return nil, errNoContext
	}
	files := clientcmd.NewDefaultPathOptions()
	own, err := files.GetStartingConfig()
	if err != nil {
		return nil, faults.CodeUsage.Fault("cannot read your kubeconfig", errors.New(textfile.Foreign(err.Error())), "correct it, or name another in KUBECONFIG")
	}
	if takenByOther(own, name, cluster) {
		return nil, faults.CodeUnsafe.Fault("your kubeconfig uses the name "+name+" for another cluster", nil, "choose another one: --context NAME")
	}
	// Entries that exist keep their other settings, such as a proxy or a namespace, and their file.
	entry := cmp.Or(own.Clusters[name], clientcmdapi.NewCluster())
	if entry.Server != cluster.Server && !isDetour(entry, cluster) {
		entry.Server = cluster.Server
		entry.TLSServerName = "" // it was for the previous address
	}
	entry.CertificateAuthorityData = cluster.CertificateAuthorityData
	entry.CertificateAuthority = ""
	login := cmp.Or(own.AuthInfos[name], clientcmdapi.NewAuthInfo())
	login.ClientCertificateData, login.ClientKeyData, login.ClientCertificate, login.ClientKey = user.ClientCertificateData, user.ClientKeyData, "", ""
	own.Clusters[name], own.AuthInfos[name] = entry, login
	own.Contexts[name] = cmp.Or(own.Contexts[name], &clientcmdapi.Context{Cluster: name, AuthInfo: name})
	own.CurrentContext = cmp.Or(own.CurrentContext, name)
	r.File = cmp.Or(login.LocationOfOrigin, files.GetDefaultFilename())
	r.Current = own.CurrentContext == name
	if err := makePrivate(r.File); err != nil {
		return nil, faults.CodeUnsafe.Fault("other users may read "+r.File+", which would get your key", err,
			"name a file of your own in KUBECONFIG")
	}
	if err := clientcmd.ModifyConfig(files, *own, false); err != nil {
		return nil, fmt.Errorf("write %s: %w", r.File, err)
	}
	return entry, nil
}

// isDetour reports whether the user's entry reaches a cluster's endpoint by another address, such as a tunnel's.
func isDetour(entry, cluster *clientcmdapi.Cluster) bool {
	endpoint := view.ServerOf(cluster.Server).Host
	isElsewhere := view.ServerOf(entry.Server).Host != endpoint || entry.Server == "https://"+tunnelEnd // the endpoint may be on loopback
	return endpoint != "" && entry.TLSServerName == endpoint && isElsewhere
}

// takenByOther lets a cluster keep its name after its endpoint or its CA has changed.
func takenByOther(own *clientcmdapi.Config, name string, cluster *clientcmdapi.Cluster) bool {
	entry, context := own.Clusters[name], own.Contexts[name]
	if entry == nil {
		return context != nil || own.AuthInfos[name] != nil
	}
	sameEndpoint := entry.Server == cluster.Server || isDetour(entry, cluster)
	same := sameEndpoint || bytes.Equal(entry.CertificateAuthorityData, cluster.CertificateAuthorityData)
	return !same || context != nil && (context.Cluster != name || context.AuthInfo != name)
}
