// Package nodecerts reads the certificates that a node has in its files, and
// judges them. It changes nothing, and needs no API server.
package nodecerts

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/etcd/etcdservice"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
)

// The names of the kubelet's certificates in lists.
const (
	KubeletClient  = "kubelet-client"
	KubeletServing = "kubelet-serving"
)

// Certificate is one certificate of this node.
type Certificate struct {
	// Name is that of the file in its directory, without extension for
	// certificate files: "etcd/server", "admin.conf", "kubelet-client".
	Name string `json:"name"`
	Path string `json:"path"`
	// Begins and Expires limit the validity. They are nil if the file cannot be
	// read.
	Begins  *time.Time `json:"begins,omitempty"`
	Expires *time.Time `json:"expires,omitempty"`
	// Authority says that it is a CA certificate.
	Authority bool `json:"authority"`
	// Error says why the file cannot be used.
	Error string `json:"error,omitempty"`
	// Fixes correct Error. They are nil if the certificate is to be renewed.
	Fixes []string `json:"-"`
	// Pair has no key. Its certificate is nil if the file cannot be read.
	Pair certs.Pair `json:"-"`
}

// Read lists the certificates in the certificates directory, in the kubeconfig
// files of the node and in those in more, and the kubelet's.
func Read(ctx context.Context, files host.Files, certDir string, more ...string) []Certificate {
	list := []Certificate{}
	for _, dir := range []string{"", "etcd"} {
		at := path.Join(certDir, dir)
		for _, name := range entries(ctx, files, at, ".crt") {
			c := read(ctx, files, path.Join(dir, strings.TrimSuffix(name, ".crt")), path.Join(at, name))
			judgeAuthority(ctx, files, &c)
			list = append(list, c)
		}
	}
	list = withEtcdService(ctx, files, list)
	settings := kubeletconf.Read(ctx, files)
	kubelet, pointed := settings.ClientCert(), false
	var paths []string
	for _, name := range entries(ctx, files, config.KubernetesDir, ".conf") {
		paths = append(paths, nodefiles.Conf(name))
	}
	for _, file := range append(paths, more...) {
		c, client := kubeconfig(ctx, files, file)
		if file == nodefiles.Conf("kubelet.conf") && client != "" {
			kubelet, pointed = client, true
		}
		if c.Expires != nil || c.Error != "" {
			list = append(list, c)
		}
	}
	// Before the kubelet first renews its certificate, that is in kubelet.conf.
	if pointed || nodefiles.Any(ctx, files, kubelet) {
		list = append(list, read(ctx, files, KubeletClient, kubelet))
	}
	if file, _ := settings.ServingPair(ctx, files); nodefiles.Any(ctx, files, file) {
		list = append(list, read(ctx, files, KubeletServing, file))
	}
	return list
}

// withEtcdService adds the certificates of an etcd that another installer runs here.
func withEtcdService(ctx context.Context, files host.Files, list []Certificate) []Certificate {
	s := etcdservice.Find(ctx, files)
	if s == nil || s.Authority().Cert == "" {
		return list
	}
	pairs := s.Leaves()
	pairs["etcd/ca"] = s.Authority()
	for _, name := range slices.Sorted(maps.Keys(pairs)) {
		if !slices.ContainsFunc(list, func(c Certificate) bool { return c.Name == name }) {
			list = append(list, read(ctx, files, name, pairs[name].Cert))
		}
	}
	return list
}

// entries lists the files of a directory that end with suffix.
func entries(ctx context.Context, files host.Files, dir, suffix string) []string {
	info, err := files.Stat(ctx, dir)
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(info.Names), func(n string) bool { return !strings.HasSuffix(n, suffix) })
}

func read(ctx context.Context, files host.Files, name, file string) Certificate {
	c := Certificate{Name: name, Path: file}
	data, err := files.ReadFile(ctx, file)
	if err != nil {
		c.Error = readError(err)
		return c
	}
	c.fill(data)
	return c
}

// readError returns the text of err without the path, which lists show.
func readError(err error) string {
	var inPath *fs.PathError
	if errors.As(err, &inPath) {
		return inPath.Err.Error()
	}
	return err.Error()
}

// Parse reads the certificates of a file as strictly as the components do.
func Parse(data []byte) ([]*x509.Certificate, error) {
	list, err := certs.ParseCerts(data)
	if err == nil {
		err = textfile.CheckEncoding(data)
	}
	return list, err
}

// InEffect returns the certificate of a file whose dates count: the first or, in a bundle of CAs that
// begins with one that is not valid now, the first valid one that is not merely its issuer.
func InEffect(list []*x509.Certificate, now time.Time) *x509.Certificate {
	for i, c := range list {
		valid := !now.Before(c.NotBefore) && !now.After(c.NotAfter)
		inChain := i > 0 && !bytes.Equal(list[i-1].RawIssuer, list[i-1].RawSubject) && bytes.Equal(list[i-1].RawIssuer, c.RawSubject)
		if list[0].IsCA && valid && !inChain {
			return c
		}
	}
	return list[0]
}

// fill reads PEM data.
func (c *Certificate) fill(data []byte) {
	list, err := Parse(data)
	if err != nil {
		c.Error = err.Error()
		return
	}
	dated := InEffect(list, time.Now())
	begins, expires := dated.NotBefore.UTC(), dated.NotAfter.UTC()
	c.Begins, c.Expires, c.Authority = &begins, &expires, list[0].IsCA
	c.Pair = certs.Pair{Cert: list[0], Chain: list[1:]}
}

// kubeconfig returns the certificate in a kubeconfig file. If the kubelet's file
// only names one, kubeconfig returns the path instead.
func kubeconfig(ctx context.Context, files host.Files, file string) (c Certificate, client string) {
	c = Certificate{Name: path.Base(file), Path: file}
	k, err := nodefiles.ReadKubeconfig(ctx, files, file)
	if err == nil {
		err = k.Usable()
	}
	user := k.User
	switch {
	case err != nil:
		c.Error = readError(err)
	case len(user.ClientCertificateData) > 0:
		c.fill(user.ClientCertificateData)
	case user.ClientCertificate != "":
		if client = user.ClientCertificate; !path.IsAbs(client) {
			client = path.Join(path.Dir(file), client) // as client-go resolves it
		}
		if file != nodefiles.Conf("kubelet.conf") {
			return read(ctx, files, c.Name, client), ""
		}
	}
	return c, client
}

// commonNames are those of the CAs in their usual files.
var commonNames = map[string]string{"ca": "kubernetes", "front-proxy-ca": "front-proxy-ca", "etcd/ca": "etcd-ca"}

// judgeAuthority says what else is wrong with a CA than its validity.
func judgeAuthority(ctx context.Context, files host.Files, c *Certificate) {
	f := keypair.Files{Cert: c.Path, Key: strings.TrimSuffix(c.Path, ".crt") + ".key", CN: commonNames[c.Name]}
	if f.CN == "" || c.Error != "" {
		return
	}
	pair, _ := keypair.Load(keypair.From(ctx, files), f)
	if pair.Cert == nil {
		return
	}
	if problems := keypair.Authority(pair, f, nil, pair.Cert.NotBefore); len(problems) > 0 {
		c.Error, c.Fixes = strings.TrimPrefix(problems.Error(), c.Path+": "), problems.Fixes("put the cluster's CA into "+f.Cert+" and "+f.Key)
	}
}

// Validity says that a certificate has expired or is not valid yet, "" if it is
// valid. Clocks of nodes may differ slightly.
func (c *Certificate) Validity(now time.Time) string {
	switch {
	case c.Expires == nil:
		return ""
	case !now.Before(*c.Expires):
		return "expired at " + c.Expires.Format(time.RFC3339)
	case now.Before(*c.Begins):
		return "is not valid before " + c.Begins.Format(time.RFC3339)
	}
	return ""
}

// Issued returns what is wrong with a certificate apart from its validity: another
// CA than the one in ca signed it, it lacks a wanted name or usage, or it ends
// later than the CA, with which it stops working.
func (c *Certificate) Issued(ca *Certificate, want certs.Leaf) (problems []string) {
	if c.Pair.Cert == nil || ca == nil || ca.Pair.Cert == nil {
		return nil
	}
	cas := append([]*x509.Certificate{ca.Pair.Cert}, ca.Pair.Chain...)
	for _, p := range keypair.Issued(c.Pair, keypair.Files{Cert: c.Path}, cas, want, *c.Begins) {
		var expired *certs.ExpiredError
		if !errors.As(p.Err, &expired) {
			problems = append(problems, p.Err.Error())
		}
	}
	if last := slices.MaxFunc(cas, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }); last.NotAfter.Before(*c.Expires) {
		problems = append(problems, fmt.Sprintf("it ends later than its CA, which ends at %s", last.NotAfter.UTC().Format(time.RFC3339)))
	}
	return problems
}

// Renewal returns how to correct Error or, without one, how to renew the certificate.
func (c *Certificate) Renewal() []string { return faults.Fixes(c.RenewalActions()).Texts() }

// RenewalActions returns the same as data.
func (c *Certificate) RenewalActions() []faults.Action {
	name := strings.ReplaceAll(c.Name, "/", "-") // "etcd-server"
	switch {
	case c.Fixes != nil:
		return faults.Words(c.Fixes...)
	case c.Path == config.FollowerConf:
		return []faults.Action{faults.Here.Run("renew it", "hactl init phase load-balancer kubeconfig")}
	case c.Name == KubeletClient || c.Name == "kubelet.conf":
		return []faults.Action{
			faults.Here.Run("", "find out why the kubelet does not renew it: journalctl -u kubelet | grep -i certificate"),
			faults.Here.Run("renew it", "hactl certs renew "+KubeletClient),
		}
	}
	return []faults.Action{faults.Here.Run("renew it", "hactl certs renew "+name)}
}
