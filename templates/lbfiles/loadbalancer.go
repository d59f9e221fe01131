// Package lbfiles renders the configuration files of load balancers for the
// control planes: haproxy.cfg, keepalived.conf and nginx.conf, filled from typed
// parameters. Each file contains its checksum, so that a file that hactl did not
// write, or that was changed, is recognized. The package does no I/O.
package lbfiles

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"embed"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/hactl/hactl/templates/form"
)

//go:embed *.cfg *.conf
var files embed.FS

// Server is the API server of one control plane.
type Server struct {
	Name    string
	Address netip.AddrPort
}

// String returns the form that ParseServer reads.
func (s Server) String() string { return s.Name + "=" + s.Address.String() }

// serverName matches what all three programs read as one word. The name of a node
// has up to 253 characters.
var serverName = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9._-]{0,251}[A-Za-z0-9])?$`)

// ParseServer parses "cp-1=10.0.0.11:6443" or "10.0.0.11:6443", which gets its
// name from NameOf.
func ParseServer(s string) (Server, error) {
	name, address, named := strings.Cut(s, "=")
	if !named {
		address = s
	}
	at, err := netip.ParseAddrPort(address)
	if err != nil || at.Port() == 0 {
		return Server{}, fmt.Errorf("%q is not NAME=ADDRESS:PORT, such as cp-1=10.0.0.11:6443", s)
	}
	at = netip.AddrPortFrom(at.Addr().Unmap(), at.Port())
	if !named {
		name = NameOf(at.Addr())
	}
	server := Server{Name: name, Address: at}
	return server, server.check()
}

// check refuses a server that must not be written into a file: its name is not one
// word, or its address has a zone, which could be any text.
func (s Server) check() error {
	if !serverName.MatchString(s.Name) {
		return fmt.Errorf("%q is not a valid server name: use letters, digits, '-', '.' and '_'", s.Name)
	}
	if !s.Address.IsValid() || s.Address.Addr().Zone() != "" {
		return fmt.Errorf("%q is not a valid server address: it must be an address without a zone", s.Address)
	}
	if a := s.Address.Addr(); a.IsUnspecified() || a.IsMulticast() {
		return fmt.Errorf("%s is not the address of one server", a)
	}
	return nil
}

// NameOf returns the name of a server of which only the address is known, such as
// "cp-10-0-0-11".
func NameOf(a netip.Addr) string {
	return "cp-" + strings.Trim(strings.NewReplacer(".", "-", ":", "-").Replace(a.Unmap().WithZone("").String()), "-")
}

// Sort sorts servers as files list them, so that the same servers always result in
// the same file. It returns an error if two servers have the same name or address.
func Sort(servers []Server) ([]Server, error) {
	sorted := slices.SortedFunc(slices.Values(servers), func(a, b Server) int {
		return cmp.Or(a.Address.Compare(b.Address), cmp.Compare(a.Name, b.Name))
	})
	names := map[string]Server{}
	for i, s := range sorted {
		if i > 0 && sorted[i-1].Address == s.Address {
			return nil, fmt.Errorf("the servers %s and %s have one address", sorted[i-1], s)
		}
		if other, taken := names[s.Name]; taken {
			return nil, fmt.Errorf("the servers %s and %s have one name", other, s)
		}
		names[s.Name] = s
	}
	return sorted, nil
}

// Check is how a load balancer decides which API servers get connections.
type Check string

// The checks.
const (
	// CheckReadyz requests /readyz over TLS: a server that is starting, stopping or
	// without etcd gets no connections.
	CheckReadyz Check = "readyz"
	// CheckTCP only opens a connection. It is for clusters that reject requests
	// without credentials (--anonymous-auth=false).
	CheckTCP Check = "tcp"
)

// errNoServers is returned because a file without servers would cut off all
// clients.
var errNoServers = errors.New("the list of servers is empty")

// HAProxy holds the parameters of haproxy.cfg.
type HAProxy struct {
	Port uint16 // where clients connect to, on all addresses
	// OtherPorts are served like Port, and do not include it.
	OtherPorts []uint16
	Servers    []Server
	Check      Check
	// OfNode says that the file is part of a control plane.
	OfNode bool
	// IPv6 makes it listen on both families even if all servers have IPv4 addresses.
	IPv6 bool
	// Version is that of the HAProxy that loads the file; nil means a current one.
	Version *version.Version
}

// before reports whether the file is for a version older than the given one.
func (h HAProxy) before(major, minor uint) bool {
	return h.Version != nil && h.Version.LessThan(version.MajorMinor(major, minor))
}

func (h HAProxy) logTarget() string {
	if h.before(1, 9) {
		return "/dev/log"
	}
	return "stdout format short"
}

func (h HAProxy) limits() string {
	if h.before(2, 1) { // which has no strict limits
		return ""
	}
	return "# Where this host allows fewer open files, fewer connections are better\n# than none.\nno strict-limits"
}

// Render returns the file.
func (h HAProxy) Render() ([]byte, error) {
	var err error
	if h.Servers, err = usable(h.Servers); err != nil {
		return nil, err
	}
	check, err := files.ReadFile("check-" + string(cmp.Or(h.Check, CheckReadyz)) + ".cfg")
	if err != nil {
		return nil, err
	}
	values := form.Values{"OfNode": "", "Connect": h.connect(), "Bind": h.bind(), "Check": string(check)}
	maps.Copy(values, h.states())
	values["Log"], values["Limits"] = h.logTarget(), h.limits()
	if h.OfNode {
		values["OfNode"] = ofNode
	}
	return balancing("haproxy.cfg", values, h.Servers)
}

// connect returns how long a server may take to accept a connection. On control
// planes, the failed node can be both a server and the holder of the virtual
// address; clients must not wait for both.
func (h HAProxy) connect() string {
	if h.OfNode {
		return "500ms"
	}
	return "2s"
}

// bind returns the lines that listen: on all IPv4 addresses or, if a server has an
// IPv6 address, on all addresses of both families.
func (h HAProxy) bind() string {
	if h.IPv6 || anyIPv6(h.Servers) {
		return portLines("bind :::%d v4v6", h.Port, h.OtherPorts)
	}
	return portLines("bind *:%d", h.Port, h.OtherPorts)
}

// portLines formats the lines for each port.
func portLines(format string, first uint16, others []uint16) string {
	text := fmt.Sprintf(format, first)
	for _, port := range others {
		text += "\n" + fmt.Sprintf(format, port)
	}
	return text
}

// Nginx holds the parameters of nginx.conf.
type Nginx struct {
	Port uint16 // where clients connect to, on all addresses
	// OtherPorts are served like Port, and do not include it.
	OtherPorts []uint16
	Servers    []Server
	// Version is that of the nginx that loads the file; nil means a current one.
	Version *version.Version
}

// Render returns the file.
func (n Nginx) Render() ([]byte, error) { return n.render(anyIPv6(n.Servers)) }

// RenderDualStack returns a file that listens on IPv6 even if no server uses it.
func (n Nginx) RenderDualStack() ([]byte, error) { return n.render(true) }

func (n Nginx) render(ipv6 bool) ([]byte, error) {
	var err error
	if n.Servers, err = usable(n.Servers); err != nil {
		return nil, err
	}
	listen := portLines("listen %d so_keepalive=on;", n.Port, n.OtherPorts)
	if ipv6 {
		listen += "\n" + portLines("listen [::]:%d so_keepalive=on;", n.Port, n.OtherPorts)
	}
	probes := "proxy_socket_keepalive on;"
	if n.Version != nil && n.Version.LessThan(version.MustParseGeneric("1.15.6")) {
		probes = ""
	}
	return balancing("nginx.conf", form.Values{
		"Listen": listen, "Probes": probes, "Servers": lines(n.Servers, "server %[2]s max_fails=1 fail_timeout=5s; # %[1]s"),
	}, n.Servers)
}

// balancing renders a file of sorted servers. It returns an error unless the file
// is read back as these servers.
func balancing(name string, values form.Values, servers []Server) ([]byte, error) {
	data, err := signed(name, values)
	if err == nil && !slices.Equal(Servers(data), servers) {
		err = fmt.Errorf("%s would be read as other servers than %s", name, servers)
	}
	if err != nil {
		return nil, err
	}
	return data, nil
}

// lines formats one line for each server, from its name and its address.
func lines(servers []Server, format string) string {
	var b strings.Builder
	for _, s := range servers {
		fmt.Fprintf(&b, format+"\n", s.Name, s.Address)
	}
	return b.String()
}

func usable(servers []Server) ([]Server, error) {
	if len(servers) == 0 {
		return nil, errNoServers
	}
	for _, s := range servers {
		if err := s.check(); err != nil {
			return nil, err
		}
	}
	return Sort(servers)
}

func anyIPv6(servers []Server) bool {
	return slices.ContainsFunc(servers, func(s Server) bool { return s.Address.Addr().Is6() })
}

// signed renders an embedded file with its checksum.
func signed(name string, values form.Values) ([]byte, error) {
	body, err := form.File(files, name, values)
	return sign([]byte(body)), err
}

const mark = "# Written by hactl lb; checksum "

// sign adds the line with the checksum, which OriginOf reads, before the body.
func sign(body []byte) []byte {
	return fmt.Appendf(nil, "%s%x\n%s", mark, sha256.Sum256(body), body)
}

// ofNode is the line of a file that init or join made.
const ofNode = "# It is part of this control plane: hactl reset takes it away."

// OfNode reports whether init or join wrote the file, as part of a control plane.
func OfNode(file []byte) bool { return bytes.Contains(file, []byte("\n"+ofNode+"\n")) }

// Origin says who wrote a file.
type Origin string

// The origins.
const (
	Own     Origin = "own"     // as hactl wrote it
	Edited  Origin = "edited"  // hactl wrote it, but it was changed since
	Foreign Origin = "foreign" // hactl did not write it
)

// OriginOf returns who wrote the file.
func OriginOf(file []byte) Origin {
	first, body, _ := bytes.Cut(file, []byte("\n"))
	switch {
	case !bytes.HasPrefix(first, []byte(mark)):
		return Foreign
	case bytes.Equal(sign(body), file):
		return Own
	}
	return Edited
}

// serverLine is the line of a server in haproxy.cfg ("server cp-1
// 10.0.0.11:6443 check") and in nginx.conf ("server 10.0.0.11:6443 …; # cp-1").
var serverLine = regexp.MustCompile(`(?m)^\s*server (?:([A-Za-z0-9._-]+) (\S+:\d+)\b.*|(\S+:\d+) .*; # (\S+))$`)

// portLine is the line of haproxy.cfg ("bind *:6443") or nginx.conf ("listen 6443
// so_keepalive=on;") with the port that clients connect to.
var portLine = regexp.MustCompile(`(?m)^\s*(?:bind \S*:|listen )(\d+)\b`)

// Ports returns the ports on which a file that Render wrote listens, the endpoint's first.
func Ports(file []byte) (ports []uint16) {
	for _, m := range portLine.FindAllSubmatch(file, -1) {
		if port, err := strconv.ParseUint(string(m[1]), 10, 16); err == nil {
			ports = append(ports, uint16(port))
		}
	}
	return ports
}

// Port returns the first of Ports, 0 for none.
func Port(file []byte) uint16 { return cmp.Or(Ports(file)...) }

// ListensOnIPv6 reports whether a file that Render wrote accepts clients over IPv6.
func ListensOnIPv6(file []byte) bool {
	return bytes.Contains(file, []byte(" bind :::")) || bytes.Contains(file, []byte(" listen [::]:"))
}

// Servers returns the servers in a file that Render wrote. It ignores other lines.
func Servers(file []byte) []Server {
	var list []Server
	for _, m := range serverLine.FindAllSubmatch(file, -1) {
		name, address := string(m[1])+string(m[4]), string(m[2])+string(m[3])
		if s, err := ParseServer(name + "=" + address); err == nil {
			list = append(list, s)
		}
	}
	return list
}
