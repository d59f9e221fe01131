package health

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/outage"
	"github.com/hactl/hactl/internal/controlplane/roster"
)

// Answer is the answer of an API server.
type Answer struct {
	// Status is the HTTP status.
	Status int
	// Date is the server's clock in whole seconds, zero if it is unknown.
	Date time.Time
}

// Ask gets /readyz from the API server at url, without credentials. The server's
// certificate must be valid for the address and signed by one of the CAs in ca
// (PEM). Ask uses no proxy and does not follow redirects. If via is valid, it
// connects to that address instead of resolving the name.
func Ask(ctx context.Context, url string, via netip.Addr, ca []byte) (Answer, error) {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(ca) {
		return Answer{}, errNoCA
	}
	transport := &http.Transport{
		TLSClientConfig:   &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
		DisableKeepAlives: true,
	}
	if via.IsValid() {
		transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			_, port, _ := net.SplitHostPort(address) // the transport has joined them
			return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(via.String(), port))
		}
	}
	client := &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(url, "/")+"/readyz", nil)
	if err != nil {
		return Answer{}, err
	}
	var secured atomic.Bool
	trace := &httptrace.ClientTrace{TLSHandshakeDone: func(_ tls.ConnectionState, err error) { secured.Store(err == nil) }}
	resp, err := client.Do(req.WithContext(httptrace.WithClientTrace(ctx, trace)))
	if err != nil && secured.Load() && errors.Is(err, context.DeadlineExceeded) {
		return Answer{}, errSilent
	}
	if err != nil {
		return Answer{}, err
	}
	defer resp.Body.Close()
	date, _ := http.ParseTime(resp.Header.Get("Date"))
	return Answer{Status: resp.StatusCode, Date: date}, nil
}

var (
	errNoCA = errors.New("this node lacks the cluster's CA, which is needed to verify the certificate")
	// errSilent is how a server behaves that waits for etcd. Its own check also
	// has a limit of two seconds (kube-apiserver v1.37,
	// --etcd-readycheck-timeout).
	errSilent = errors.New("the connection works, but /readyz does not answer, as happens when etcd does not answer")
)

// servers queries the endpoint and this node's API server at once, and the other
// API servers as soon as their addresses are known.
func (t *Task) servers(ctx context.Context, n thisNode, pods *future[[]corev1.Pod]) APIServers {
	ca, _ := t.Files.ReadFile(ctx, n.certDir+"/ca.crt")
	var group sync.WaitGroup
	own := slices.DeleteFunc([]APIServer{{URL: n.endpoint}, {Name: t.Node, URL: n.server}}, func(s APIServer) bool { return s.URL == "" })
	for i := range own {
		reach := t.reach
		if n.server != "" && own[i].URL != n.server {
			reach = t.reachFromBehind
		}
		group.Go(func() { t.reachEach(ctx, &own[i], ca, reach) })
	}
	list, err := pods.wait(ctx)
	peers := peers(list, n.server)
	for i := range peers {
		group.Go(func() { t.reach(ctx, &peers[i], netip.Addr{}, ca) })
	}
	group.Wait()
	all := append(own, peers...)
	for _, p := range list {
		i := slices.IndexFunc(all, func(s APIServer) bool { return s.Name == p.Spec.NodeName })
		if p.Labels["component"] == roster.APIServer && i >= 0 && len(p.Spec.Containers) > 0 {
			all[i].Version = roster.Tag(p.Spec.Containers[0].Image)
		}
	}
	slices.SortFunc(all, func(a, b APIServer) int { return strings.Compare(a.Name, b.Name) })
	return APIServers{Error: t.noPods(err), Items: all}
}

// addMembers notes which members of etcd each API server uses.
func (s *APIServers) addMembers(pods []corev1.Pod, seen outage.Etcd) {
	s.EtcdMembers = map[string][]string{}
	for _, p := range pods {
		url := roster.ServerURL(&p)
		if members := seen.UsedBy(outage.EtcdURLs(&p), etcd.HostOf(url)); url != "" && members != nil {
			s.EtcdMembers[p.Spec.NodeName] = members
		}
	}
}

// peers returns the API servers of the pods except the one at own.
func peers(pods []corev1.Pod, own string) []APIServer {
	var list []APIServer
	for _, p := range pods {
		if url := roster.ServerURL(&p); url != "" && url != own {
			list = append(list, APIServer{Name: p.Spec.NodeName, URL: url})
		}
	}
	return list
}

// reach queries one server and fills in the result.
func (t *Task) reach(ctx context.Context, s *APIServer, via netip.Addr, ca []byte) {
	ctx, cancel := context.WithTimeout(ctx, t.timeouts().Source)
	defer cancel()
	asked := t.Ask
	if asked == nil {
		asked = Ask
	}
	began := t.Now()
	answer, err := asked(ctx, s.URL, via, ca)
	took := t.Now().Sub(began)
	if err != nil {
		s.State, s.Detail = classify(err), err.Error()
		return
	}
	s.State = OK
	switch {
	case answer.Status == http.StatusUnauthorized || answer.Status == http.StatusForbidden:
		s.Detail = "/readyz requires credentials" // so it does not tell whether the server has its data
	case answer.Status != http.StatusOK:
		s.State, s.Detail = NotReady, fmt.Sprintf("/readyz answers %d %s", answer.Status, http.StatusText(answer.Status))
	}
	if !answer.Date.IsZero() {
		skew := skew(answer.Date, began.Add(took/2))
		s.SkewSeconds = &skew
	}
}

// skew returns the difference in whole seconds. A Date header is truncated to the
// second, so now is truncated too.
func skew(date, now time.Time) int {
	return int(math.Round((date.Sub(now.Truncate(time.Second))).Seconds()))
}

// classify returns what a network error means.
func classify(err error) Reach {
	var authority x509.UnknownAuthorityError
	var name x509.HostnameError
	var invalid x509.CertificateInvalidError
	var network net.Error
	switch {
	case errors.Is(err, errSilent):
		return NotReady
	case errors.As(err, &authority):
		return OtherCA
	case errors.As(err, &name):
		return OtherName
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return OutOfDate
	case errors.As(err, &invalid):
		return OtherCA
	case errors.Is(err, syscall.ECONNREFUSED):
		return Refused
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return Closed
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &network) && network.Timeout():
		return Timeout
	}
	return Unreachable
}
