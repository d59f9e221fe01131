package lbcheck

import (
	corev1 "k8s.io/api/core/v1"

	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"path"
	"slices"
	"time"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/bootstrap/clusterinfo"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
)

// Authorities returns the cluster's CAs: those in a file or, where none is
// given, those of this node or of the kubeconfig. It returns none if nothing
// names one: the report says that nobody was verified. The error is of a file
// that was given and cannot be used.
func Authorities(ctx context.Context, files host.Files, file, kubeconfig string) ([]*x509.Certificate, error) {
	given := file != ""
	if !given {
		file = path.Join(config.DefaultCertsDir, "ca.crt")
	}
	data, err := files.ReadFile(ctx, file)
	if errors.Is(err, fs.ErrNotExist) && !given {
		rest, err := kube.FromKubeconfig(files, "", kubeconfig)(ctx)
		if err != nil || len(rest.CAData) == 0 {
			return nil, nil
		}
		data = rest.CAData
	} else if err != nil {
		return nil, usage("the CA cannot be read: " + err.Error())
	}
	list, err := certs.ParseCerts(data)
	if err != nil {
		return nil, usage(file + " is not a certificate: " + err.Error())
	}
	return list, nil
}

// usage is a fault of a CA that was given.
func usage(what string) error {
	return faults.CodeUsage.Fault(what, nil, "name the file of the cluster's CA: --ca-file")
}

// pin takes from cluster-info, which the address itself serves, the CA with
// one of the hashes: the hash proves which is the right one. It finds none
// where no server answers, which the check reports by itself. The result is
// false if no CA has such a hash; the error is of a cluster that does not show
// its CA.
func (i *Inspection) pin(ctx context.Context) (bool, error) {
	list, err := i.clusterInfo(ctx)
	var fault *faults.Fault
	if errors.As(err, &fault) {
		return false, err
	}
	if err != nil {
		return true, nil
	}
	for _, ca := range list {
		if slices.Contains(i.CAHashes, certs.Pin(ca)) {
			i.CAs = []*x509.Certificate{ca}
			return true, nil
		}
	}
	i.report.add(Finding{
		Answer: OtherCA, Finding: faults.Finding{What: i.report.Address + " belongs to another cluster: none of its CAs has a hash that was given",
			Why: "its CA has the hash " + certs.Pin(list[0]),
			Fix: faults.Words("see that the address is the one that is meant, and that the hash is of this cluster: " +
				"hactl token create --print-join-command"),
		}})
	return false, nil
}

// clusterInfo reads the CAs in cluster-info without verifying anything.
func (i *Inspection) clusterInfo(ctx context.Context) ([]*x509.Certificate, error) {
	ctx, cancel := context.WithTimeout(ctx, apiprobe.AnswerLimit)
	defer cancel()
	client := &http.Client{Transport: &http.Transport{
		DialContext: i.Dial, DisableKeepAlives: true, TLSHandshakeTimeout: time.Second,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS12},
	}}
	url := "https://" + i.Address.String() + "/api/v1/namespaces/kube-public/configmaps/cluster-info"
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		return nil, err
	}
	info := &corev1.ConfigMap{}
	if resp.StatusCode != http.StatusOK || json.Unmarshal(body, info) != nil {
		return nil, usage("the cluster does not show its CA without credentials, so a hash cannot be used")
	}
	_, list, err := clusterinfo.Parse(info.Data["kubeconfig"])
	if err != nil {
		return nil, usage("cluster-info names no CA, so a hash cannot be used")
	}
	return list, nil
}
