package spec

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config/kubeadm/wire"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/nodeinfo"
)

const (
	maxLogin = 16 << 10 // bytes; some registries take a whole key file as the password
	maxCA    = 48 << 10 // bytes, so that those of all registries fit into one input
)

func (l *loader) readRegistries(entries []wire.Registry) {
	for i, w := range limited(l, "registries", entries) {
		at := fmt.Sprintf("registries[%d]", i)
		l.check(at+".name", nodeinfo.RegistryName.Check(w.Name))
		if l.Registry(w.Name).Name != "" {
			l.problem(at+".name", "merge the entries", "%q is listed twice", w.Name)
		}
		l.Registries = append(l.Registries, nodeinfo.Registry{
			Name: w.Name, Mirrors: limited(l, at+".mirrors", w.Mirrors),
			CA: l.readCA(at+".caFile", w.CAFile), Login: l.readLogin(at+".loginFile", w.LoginFile),
		})
	}
	for i, r := range l.Registries {
		for j, mirror := range r.Mirrors {
			at := fmt.Sprintf("registries[%d].mirrors[%d]", i, j)
			l.checkServer(at, mirror, "give the mirror an entry of its own, with a loginFile")
			l.checkEncrypted(at, mirror)
		}
	}
	l.checkEncrypted("software.registryMirror", l.Software.RegistryMirror)
}

// Registry returns the entry for HOST or HOST:PORT, or the zero value.
func (s *Spec) Registry(name string) nodeinfo.Registry {
	return (&nodeinfo.Settings{Registries: s.Registries}).Registry(name)
}

// checkServer returns a URL, or nil after a problem. Fix says where a login belongs.
func (l *loader) checkServer(at, text, fix string) *url.URL {
	if err := nodeinfo.CheckURL(text); err != nil {
		l.check(at, err)
		return nil
	}
	u, _ := url.Parse(text) // checked above
	if u.User != nil || u.RawQuery != "" {
		l.problem(at, fix, "contains a login or a query")
		return nil
	}
	return u
}

func (l *loader) checkEncrypted(at, server string) {
	if u, err := url.Parse(server); err == nil && u.Scheme == "http" && l.Registry(u.Host).Login != "" {
		l.problem(at, "use https", "would get its login unencrypted")
	}
}

// readCA returns only the certificates of a file, which may also have a key.
func (l *loader) readCA(at, name string) (pem string) {
	if name == "" {
		return ""
	}
	content := l.readFile(at, name).Content
	list, err := certs.ParseCerts(textfile.Decode(content))
	if pem = string(certs.EncodeCert(list...)); content != nil && (err != nil || len(pem) > maxCA) {
		l.problem(at, "name the CA's certificate", "%s does not have up to %d KiB of certificates in PEM", name, maxCA>>10)
	}
	return pem
}

func (l *loader) readLogin(at, name string) string {
	if name == "" {
		return ""
	}
	content := l.readFile(at, name).Content
	login := strings.TrimSpace(textfile.Line(content))
	user, password, _ := strings.Cut(login, ":")
	if content != nil && (user == "" || password == "" || len(login) > maxLogin || strings.ContainsFunc(login, unicode.IsControl)) {
		l.problem(at, "write only USER:PASSWORD into it", "%s is not one line of up to %d KiB with a login", name, maxLogin>>10)
	}
	return login
}

func (l *loader) readProxy(w *wire.HTTPProxy) {
	if w == nil {
		return
	}
	var exceptions []string
	for i, entry := range w.NoProxy { // as in the variable NO_PROXY
		for name := range strings.FieldsFuncSeq(entry, func(r rune) bool { return r == ',' || r == '\n' }) {
			name = strings.TrimSpace(name)
			l.check(fmt.Sprintf("proxy.noProxy[%d]", i), nodeinfo.Exception.Check(name))
			exceptions = append(exceptions, name)
		}
	}
	exceptions = limited(l, "proxy.noProxy", exceptions)
	login := l.readLogin("proxy.loginFile", w.LoginFile)
	u := l.checkServer("proxy.url", w.URL, "put USER:PASSWORD into a file, and name that as loginFile")
	if u == nil {
		return
	}
	if user, password, has := strings.Cut(login, ":"); has {
		u.User = url.UserPassword(user, password)
	}
	l.proxy = &nodeinfo.Proxy{URL: u.String(), NoProxy: exceptions}
}

// proxyOf returns the proxy with the cluster's own names and addresses as exceptions, or nil.
func (s *Spec) proxyOf(h Host) *nodeinfo.Proxy {
	if s.proxy == nil {
		return nil
	}
	p, c := *s.proxy, &s.Cluster
	p.NoProxy = slices.Concat(p.NoProxy, []string{"localhost", "127.0.0.1", "::1", ".svc", "." + c.Networking.DNSDomain, h.Address.String()})
	for _, subnet := range slices.Concat(c.Networking.PodSubnets, c.Networking.ServiceSubnets) {
		p.NoProxy = append(p.NoProxy, subnet.Masked().String())
	}
	p.Peers = []string{strings.Trim(c.ControlPlaneEndpoint.Host, "[]")}
	for _, other := range s.Hosts {
		if other.Role != Worker && !other.Absent {
			p.Peers = append(p.Peers, other.Address.String())
		}
	}
	if e := c.Etcd.External; e != nil {
		for _, endpoint := range e.Endpoints {
			if u, err := url.Parse(endpoint); err == nil {
				p.Peers = append(p.Peers, u.Hostname())
			}
		}
	}
	p.Peers = slices.DeleteFunc(sortedSet(p.Peers), func(name string) bool { return name == "" })
	return &p
}
