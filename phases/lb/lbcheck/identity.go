package lbcheck

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/templates/lbfiles"
)

// identity judges the certificate of one connection.
func (i *Inspection) identity(c *apiprobe.Contact) {
	n := slices.IndexFunc(i.seen, func(s seen) bool { return s.leaf.Equal(c.Leaf) })
	if n >= 0 {
		i.seen[n].count++
		return
	}
	i.seen = append(i.seen, seen{c.Leaf, 1})
	who := i.nameOf(c.Leaf)
	if len(i.CAs) == 0 {
		i.report.add(Unverified.finding("the certificates were not verified with the cluster's CA", nil,
			"name it: --ca-file, or --ca-cert-hash sha256:… from the join command"))
	} else if f := i.authority(c, who); f != nil {
		i.report.add(*f)
		return
	}
	if err := c.Leaf.VerifyHostname(i.Address.Host); err != nil {
		i.report.add(NameMissing.finding(fmt.Sprintf("the certificate of %s is not valid for %s", who, i.Address.Host), err,
			i.missingName()...))
	}
}

// missingName says how the address gets into the API servers' certificates.
func (i *Inspection) missingName() []string {
	return []string{
		i.unlessAfterInit("before init: make it the control-plane endpoint, or add it: --apiserver-cert-extra-sans " + i.Address.Host +
			" (apiServer.certSANs in ClusterConfiguration)"),
		"in a cluster that runs: add it to apiServer.certSANs and, on each control-plane node, remove apiserver.crt and apiserver.key and run: hactl init phase certs apiserver --config FILE",
	}
}

// authority judges who signed the certificate, and whether clients accept it.
func (i *Inspection) authority(c *apiprobe.Contact, who string) *Finding {
	problems := keypair.Served("the certificate of "+who, c.Leaf, c.CAs, i.CAs, i.Now())
	if len(problems) == 0 {
		return nil
	}
	now := i.Now()
	f := BadCertificate.finding("clients refuse the certificate of "+who, problems,
		"see what is wrong on that node: hactl certs verify")
	switch {
	case now.After(c.Leaf.NotAfter) || now.Before(c.Leaf.NotBefore):
		f = Expired.finding(fmt.Sprintf("the certificate of %s is valid from %s to %s", who, day(c.Leaf.NotBefore), day(c.Leaf.NotAfter)), problems,
			"see the clocks of this host and of the node: date", "renew it on that node: kubeadm certs renew apiserver")
	case problems.Stranger():
		f = OtherCA.finding(fmt.Sprintf("%s is of another cluster: its certificate is not signed by this cluster's CA (%s)", who, certs.Pin(i.CAs[0])), problems,
			"see that "+i.Address.String()+" is the intended address",
			"on the balancer: take the servers of the other cluster out of its list",
			i.unlessAfterInit("if the cluster was recreated, the CA file here is the old one: --ca-file"))
	}
	return &f
}

// servingNames are in every API server's certificate.
func servingName(name string) bool {
	return name == "localhost" || name == "kubernetes" || strings.HasPrefix(name, "kubernetes.default")
}

// nameOf returns the name of the server that showed the certificate: that of its
// node, if known.
func (i *Inspection) nameOf(leaf *x509.Certificate) string {
	if s, ok := i.serverOf(leaf); ok {
		return s.Name
	}
	for _, n := range leaf.DNSNames {
		if !servingName(n) && n != i.Address.Host {
			return n
		}
	}
	if leaf.Subject.CommonName != "" {
		return leaf.Subject.CommonName
	}
	return "the server with serial number " + leaf.SerialNumber.String()
}

// serverOf finds the server that the certificate is made for.
func (i *Inspection) serverOf(leaf *x509.Certificate) (lbfiles.Server, bool) {
	for _, s := range i.Servers {
		if madeFor(leaf, s.Address.Addr()) {
			return s, true
		}
	}
	return lbfiles.Server{}, false
}

// missing are the servers whose certificate was not seen.
func (i *Inspection) missing() []lbfiles.Server {
	return slices.DeleteFunc(slices.Clone(i.Servers), func(s lbfiles.Server) bool {
		return slices.ContainsFunc(i.seen, func(c seen) bool { return madeFor(c.leaf, s.Address.Addr()) })
	})
}

// madeFor says whether the certificate is that of the server at an address.
func madeFor(leaf *x509.Certificate, a netip.Addr) bool {
	return slices.ContainsFunc(leaf.IPAddresses, func(ip net.IP) bool { return ip.Equal(a.AsSlice()) })
}

// backends lists who was met, and asks for those who were not.
func (i *Inspection) backends(ctx context.Context) {
	for _, s := range i.seen {
		b := Backend{Name: i.nameOf(s.leaf), Connections: s.count}
		if server, ok := i.serverOf(s.leaf); ok {
			b.Address = server.Address.String()
		}
		i.report.Backends = append(i.report.Backends, b)
	}
	slices.SortFunc(i.report.Backends, func(a, b Backend) int { return strings.Compare(a.Name, b.Name) })
	if slices.ContainsFunc(i.report.Problems, func(f Finding) bool { return f.Answer == OtherCA }) {
		return // who is missing follows from that
	}
	missing := i.missing()
	var addresses []string
	for _, s := range missing {
		addresses = append(addresses, s.Address.String())
	}
	for n, m := range i.connectAll(ctx, addresses) {
		s, c, err := missing[n], m.contact, m.err
		i.report.Backends = append(i.report.Backends, Backend{Name: s.Name, Address: s.Address.String()})
		if err == nil && c.Ready() {
			i.report.add(BackendMissing.finding(fmt.Sprintf("%s (%s) answers by itself, but %s passes no connection on to it", s.Name, s.Address, i.Address), nil,
				"on the balancer: add it to the list, or let hactl keep the list: hactl lb install haproxy --sync",
				"see that the balancer reaches it: curl -k https://"+s.Address.String()+"/readyz"))
			continue
		}
		if err == nil {
			err = errors.New("it is not ready")
		}
		i.report.add(BackendDown.finding(fmt.Sprintf("%s (%s) answers neither by itself nor through %s", s.Name, s.Address, i.Address), err,
			"see it: hactl status"))
	}
}
