package kubeadm

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	netutils "k8s.io/utils/net"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm/document"
	"github.com/hactl/hactl/config/kubeadm/wire"
	"github.com/hactl/hactl/config/kubeletkeys"
)

func (r *reader) convertInit() *config.Init {
	c := config.NewInit()
	if r.init != nil {
		r.convert(KindInit, r.init, c)
		r.completeSocket(KindInit, "nodeRegistration.criSocket", &c.Node.CRISocket)
	}
	if in := r.cluster; in != nil {
		r.convert(KindCluster, in, &c.Cluster)
		c.Cluster.APIServerSANs, c.Cluster.ProxyDisabled = list(in.APIServer.CertSANs), in.Proxy.Disabled
		if in.Etcd.Local != nil && in.Etcd.External != nil {
			from{r, KindCluster, "etcd.external"}.bad("remove one of them", "is set together with etcd.local")
		}
	}
	if r.kubelet != nil {
		c.Cluster.Kubelet, c.Cluster.KubeletKeys = kubeletkeys.Split(*r.kubelet)
		c.Cluster.KubeletGiven = true
	}
	if r.kubeProxy != nil {
		c.Cluster.KubeProxy, c.Cluster.KubeProxyGiven = *r.kubeProxy, true
	}
	return c
}

func (r *reader) convertJoin() *config.JoinNode {
	j := config.NewJoin()
	r.convert(KindJoin, r.join, j)
	r.completeSocket(KindJoin, "nodeRegistration.criSocket", &j.Node.CRISocket)
	return j
}

func (r *reader) convertReset() *config.Reset {
	c := &config.Reset{}
	r.convert(KindReset, r.reset, c)
	r.completeSocket(KindReset, "criSocket", &c.CRISocket)
	return c
}

// completeSocket replaces a path with its URL, as kubeadm does.
func (r *reader) completeSocket(kind, path string, socket *string) {
	if strings.HasPrefix(*socket, "/") {
		*socket = "unix://" + *socket
		from{r, kind, path}.warn("write "+*socket, "the socket should be a URL, not a path")
	}
}

// convert sets the fields of a model from the wire value of a kind. Both are
// pointers to structs.
func (r *reader) convert(kind string, wire, model any) {
	from{r: r, kind: kind}.fields(reflect.ValueOf(wire).Elem(), reflect.ValueOf(model).Elem())
}

// from is the place in a file that a value comes from: a kind and a path.
type from struct {
	r          *reader
	kind, path string
}

func (f from) child(name string) from {
	return from{f.r, f.kind, location{path: f.path}.child(name, document.PlainValue).path}
}

// node returns the nearest node in the file.
func (f from) node() *yaml.Node {
	if n := f.r.places[f.kind].nearest(f.path); n != nil {
		return n
	}
	return &yaml.Node{}
}

func (f from) bad(fix, format string, args ...any) {
	// A value that could not be decoded is zero, which is not a second mistake.
	if slices.ContainsFunc(f.r.problems, func(p config.Problem) bool { return p.Path == f.path && p.Line == f.node().Line }) {
		return
	}
	f.r.problem(f.node(), f.path, fix, format, args...)
}

func (f from) warn(fix, format string, args ...any) {
	f.r.warn(f.node(), f.path, fix, format, args...)
}

// fields sets the fields of a model from the wire fields with the same Go
// names. A field that the file does not set keeps its value, and so does one
// whose list or map is empty, unless the wire type writes empty ones.
func (f from) fields(file, model reflect.Value) {
	for _, w := range wire.FieldsOf(file.Type()) {
		in, out := file.FieldByIndex(w.Index), model.FieldByName(w.GoName)
		if !out.IsValid() || in.IsZero() || w.OmitEmpty && (in.Kind() == reflect.Slice || in.Kind() == reflect.Map) && in.Len() == 0 {
			continue
		}
		f.child(w.Name).value(in, out)
	}
}

// value sets a value of a model from one of a wire type that is not zero.
func (f from) value(in, out reflect.Value) {
	switch v := out.Addr().Interface().(type) {
	case *time.Duration:
		*v = f.duration(in.Interface().(*metav1.Duration).Duration)
		return
	case *netip.Addr:
		*v = f.address(in.String())
		return
	case *config.HostPort:
		*v = f.hostPort(in.String())
		return
	case *[]netip.Prefix:
		*v = f.subnets(in.String())
		return
	case *uint16:
		*v = f.port(in.Int())
		return
	case *config.Token:
		*v = f.token(in.Interface().(wire.BootstrapToken))
		return
	}
	switch {
	case out.Kind() == reflect.Pointer:
		out.Set(reflect.New(out.Type().Elem()))
		f.value(in.Elem(), out.Elem())
	case in.Kind() == reflect.Pointer:
		f.value(in.Elem(), out)
	case in.Type() == reflect.TypeFor[wire.Patches]():
		out.SetString(in.Interface().(wire.Patches).Directory)
	case in.Kind() == reflect.Struct:
		f.fields(in, out)
	case in.Kind() == reflect.Slice && in.Type() != out.Type():
		out.Set(reflect.MakeSlice(out.Type(), in.Len(), in.Len()))
		for i := range in.Len() {
			from{f.r, f.kind, fmt.Sprintf("%s[%d]", f.path, i)}.value(in.Index(i), out.Index(i))
		}
	default:
		out.Set(in.Convert(out.Type()))
	}
}

func (f from) port(n int64) uint16 {
	if n < 0 || n > 65535 {
		f.bad("", "a port is a number from 1 to 65535, got %d", n)
		return 0
	}
	return uint16(n)
}

// address reads an address; leading zeros are decimal, as in kubeadm.
func (f from) address(s string) netip.Addr {
	a, err := netip.ParseAddr(s)
	if err == nil && a.Zone() == "" {
		return a.Unmap()
	}
	if ip := netutils.ParseIPSloppy(s); ip != nil {
		a, _ = netip.AddrFromSlice(ip)
		f.warn("write "+a.Unmap().String(), "%q has leading zeros", s)
		return a.Unmap()
	}
	f.bad("", "expected an IP address, got %q", s)
	return netip.Addr{}
}

func (f from) hostPort(s string) config.HostPort {
	hp, err := config.ParseHostPort(s)
	if err != nil {
		f.bad("write it as host:port, as in lb.example.com:6443", "%s", err)
	}
	return hp
}

// subnets reads "10.96.0.0/12,fd00::/108".
func (f from) subnets(s string) []netip.Prefix {
	var out []netip.Prefix
	for _, part := range strings.Split(s, ",") {
		p, err := netip.ParsePrefix(part)
		if err == nil {
			out = append(out, p)
			continue
		}
		fix := ""
		switch ip, n, sloppy := netutils.ParseCIDRSloppy(part); {
		case sloppy == nil:
			a, _ := netip.AddrFromSlice(ip)
			bits, _ := n.Mask.Size()
			p = netip.PrefixFrom(a.Unmap(), bits)
			f.warn("write "+p.String(), "%q has leading zeros", part)
			out = append(out, p)
			continue
		case strings.TrimSpace(part) != part:
			fix = "remove the spaces"
		case !strings.Contains(part, "/"):
			fix = "add the length of the prefix, as in 10.96.0.0/12"
		}
		f.bad(fix, "expected a range of addresses such as 10.96.0.0/12, got %q", part)
	}
	return out
}

func (f from) token(in wire.BootstrapToken) config.Token {
	t := config.Token{Value: config.Secret(in.Token), Description: in.Description, Usages: list(in.Usages), Groups: list(in.Groups)}
	switch {
	case in.TTL != nil && in.Expires != nil:
		f.child("expires").bad("remove one of them", "is set together with ttl")
	case in.Expires != nil:
		t.Expires = in.Expires.UTC()
	case in.TTL != nil:
		t.TTL = in.TTL.Duration
	default:
		t.TTL = config.DefaultTokenTTL
	}
	return t
}

// list is nil for an empty list: both mean the default.
func list(in []string) []string { return append([]string(nil), in...) }

// duration reads a duration, which must be positive: in the model, zero means "not
// set".
func (f from) duration(d time.Duration) time.Duration {
	if d <= 0 {
		f.warn("remove it, or write a longer one", "%s has no effect; the default is used", d)
		return 0
	}
	return d
}
