package renewal

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
)

// credential is a certificate with its key, as a node keeps it: in two files, in a
// kubeconfig, or in the files that a kubeconfig names.
type credential struct {
	exists bool
	pair   certs.Pair
	// cert and key are the files of the pair; both are the same for the kubelet,
	// and "" if the kubeconfig holds them.
	cert, key string
	conf      *nodefiles.Kubeconfig
	file      string
}

// load reads the credential of an item. Root is the directory of a backup, "" for
// this node. A file that cannot be decoded is a pair without certificate.
func (t *Task) load(ctx context.Context, it Item, root string) (credential, error) {
	c := credential{file: it.File, cert: it.File, key: it.Key}
	read := func(file string) ([]byte, error) {
		data, err := keypair.From(ctx, t.Host)(path.Join(root, file))
		if isPEM := it.Key != "" || file != it.File; isPEM && textfile.CheckEncoding(data) != nil {
			return []byte{}, nil // its component cannot read it
		}
		return data, err
	}
	data, err := read(it.File)
	if err != nil || data == nil {
		return c, err
	}
	c.exists = true
	if it.Key != "" {
		c.pair, _ = keypair.Load(read, keypair.Files{Cert: c.cert, Key: c.key})
		return c, nil
	}
	conf, err := nodefiles.ParseKubeconfig(data)
	if err == nil {
		err = conf.Usable()
	}
	if err != nil {
		return c, fmt.Errorf("read %s: %w", it.File, err)
	}
	c.conf = &conf
	c.cert, c.key = place(it.File, conf.User.ClientCertificate), place(it.File, conf.User.ClientKey)
	if len(conf.User.ClientCertificateData) > 0 || c.cert == "" || c.key == "" {
		c.cert, c.key = "", ""
		c.pair, _ = keypair.Load(func(name string) ([]byte, error) {
			if name == keypair.UserFiles().Key {
				return absent(conf.User.ClientKeyData), nil
			}
			return absent(conf.User.ClientCertificateData), nil
		}, keypair.UserFiles())
		return c, nil
	}
	c.pair, _ = keypair.Load(read, keypair.Files{Cert: c.cert, Key: c.key})
	if c.pair.Cert == nil {
		c.cert, c.key = "", "" // the files are gone; the kubeconfig can hold both
	}
	return c, nil
}

// absent returns nil for empty data, as a keypair.Read does for a missing file.
func absent(data []byte) []byte {
	if len(data) == 0 {
		return nil
	}
	return data
}

// place resolves a file that a kubeconfig names as client-go does.
func place(conf, name string) string {
	if name == "" || path.IsAbs(name) {
		return name
	}
	return path.Join(path.Dir(conf), name)
}

// broken reports whether certificate and key do not fit, as after a run that was
// killed between two files.
func (c credential) broken() bool {
	return c.pair.Cert == nil || c.pair.Key == nil || !certs.SamePublicKey(c.pair.Key.Public(), c.pair.Cert.PublicKey)
}

// files returns the paths that a renewal replaces.
func (c credential) files() []string {
	list := []string{c.file, c.cert, c.key}
	slices.Sort(list)
	return slices.DeleteFunc(slices.Compact(list), func(f string) bool { return f == "" })
}

// replaced returns the new contents of the files, in the order in which they are to
// be replaced. A kubeconfig keeps its server, names and contexts, and also trusts
// cas afterwards.
func (c credential) replaced(pair certs.Pair, key []byte, cas []*x509.Certificate) ([]host.Content, error) {
	cert := certs.EncodeCert(append([]*x509.Certificate{pair.Cert}, pair.Chain...)...)
	var list []host.Content
	switch {
	case c.cert != "" && c.cert == c.key:
		list = append(list, host.Content{Path: c.cert, Data: slices.Concat(cert, key)})
	case c.cert != "":
		list = append(list, host.Content{Path: c.key, Data: key}, host.Content{Path: c.cert, Data: cert})
	}
	if c.conf == nil {
		return list, nil
	}
	cluster, user := c.conf.Cluster, c.conf.User
	if len(cluster.CertificateAuthorityData) > 0 {
		cluster.CertificateAuthorityData = trust(cluster.CertificateAuthorityData, cas)
	}
	if c.cert == "" {
		user.ClientCertificateData, user.ClientKeyData = cert, key
		user.ClientCertificate, user.ClientKey = "", ""
	}
	data, err := clientcmd.Write(*c.conf.Config)
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", c.file, err)
	}
	return append(list, host.Content{Path: c.file, Data: data}), nil
}

// trust returns a bundle with cas first, and the other certificates of data. One
// with the name and the key of one of cas is an older edition of it, and left out.
func trust(data []byte, cas []*x509.Certificate) []byte {
	list := slices.Clone(cas)
	old, _ := certs.ParseCerts(data)
	for _, c := range old {
		if !slices.ContainsFunc(cas, certs.SameAuthorityAs(c)) {
			list = append(list, c)
		}
	}
	return certs.EncodeCert(list...)
}

// missing reports whether a file does not exist.
func (t *Task) missing(ctx context.Context, file string) bool {
	_, err := t.Host.Stat(ctx, file)
	return errors.Is(err, fs.ErrNotExist)
}
