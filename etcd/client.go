package etcd

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"

	"github.com/hactl/hactl/config/textfile"
)

// Config configures a Client.
type Config struct {
	// Endpoints are client URLs of some members, https://host:2379; at least
	// one. The Client finds the others.
	Endpoints []string
	// TLS is for https URLs; nil if there are none. If it is set, no other
	// URL is dialed.
	TLS *tls.Config
	// Limit is the longest time that one method may take; zero means 10 s.
	// Health takes two seconds at most, unless SetHealthLimit says otherwise.
	Limit time.Duration
}

const (
	defaultLimit = 10 * time.Second
	// healthLimit is how long Health waits for a member.
	healthLimit = 2 * time.Second
)

var errClosed = errors.New("the etcd client is closed")

// errLimit is the cause of a context that ended by the Client's own limit.
var errLimit = errors.New("limit")

// Client is a real Cluster. It keeps one connection to each member, so a dead
// member does not delay an answer of another one.
type Client struct {
	etcd  *clientv3.Client
	tls   *tls.Config // unless it is nil, only https is spoken
	limit time.Duration
	// patience is how long Health waits for a member.
	patience time.Duration

	mu      sync.Mutex
	given   []string           // the endpoints of the Config
	members map[string]*member // by URL; nil after Close
	found   []string           // client URLs of the last member list
}

var _ Cluster = (*Client)(nil)

// member is the connection to one client URL.
type member struct {
	url  string
	user string // for etcd's authentication
	conn *grpc.ClientConn
	// Those of clientv3 over one connection neither retry nor wait for a
	// member to come back: an answer, or why there is none, comes at once.
	cluster     clientv3.Cluster
	maintenance clientv3.Maintenance

	quota     int64 // according to its metrics
	quotaRead sync.Once
}

// connected reports whether the other side has completed the handshake.
func (m *member) connected() bool { return m.conn.GetState() == connectivity.Ready }

// Dial returns a Client. It does not connect yet; the caller closes the Client.
func Dial(c Config) (*Client, error) {
	if len(c.Endpoints) == 0 {
		return nil, errors.New("etcd: no endpoint")
	}
	etcd, err := clientv3.New(clientv3.Config{
		Endpoints:       c.Endpoints,
		TLS:             c.TLS,
		Logger:          zap.NewNop(),
		MaxUnaryRetries: 1, // one try
		// Answers that hactl asks for have a few kilobytes.
		MaxCallRecvMsgSize: 16 << 20,
		DialOptions: []grpc.DialOption{
			grpc.WithNoProxy(),
			// A member that comes back is seen within a quarter of a second.
			grpc.WithConnectParams(grpc.ConnectParams{
				Backoff:           backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 2, Jitter: 0.2, MaxDelay: 250 * time.Millisecond},
				MinConnectTimeout: healthLimit,
			}),
		},
	})
	if err != nil {
		return nil, fmt.Errorf("etcd client: %w", err)
	}
	limit := cmp.Or(c.Limit, defaultLimit)
	return &Client{
		etcd: etcd, tls: c.TLS, limit: limit, patience: min(healthLimit, limit),
		given: slices.Clone(c.Endpoints), members: map[string]*member{},
	}, nil
}

// Close ends all connections. Calls that run end with an error, and so do
// later ones. A second Close does nothing.
func (c *Client) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.members == nil {
		return nil
	}
	errs := []error{c.etcd.Close()}
	for _, m := range c.members {
		errs = append(errs, m.conn.Close())
	}
	c.members = nil
	return errors.Join(errs...)
}

// Keys returns the client for keys and leases over the same endpoints. Close ends it, too.
func (c *Client) Keys() *clientv3.Client { return c.etcd }

// at returns the connection to a URL.
func (c *Client) at(url string) (*member, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.members == nil {
		return nil, errClosed
	}
	if m := c.members[url]; m != nil {
		return m, nil
	}
	if c.tls != nil && !strings.HasPrefix(url, "https://") {
		return nil, fmt.Errorf("%w: %s: refused, because it would be asked without TLS", ErrUnreachable, url)
	}
	conn, err := c.etcd.Dial(url)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrUnreachable, url, err)
	}
	m := &member{
		url: url, user: userOf(c.tls), conn: conn,
		cluster:     clientv3.NewClusterFromClusterClient(pb.NewClusterClient(conn), nil),
		maintenance: clientv3.NewMaintenanceFromMaintenanceClient(pb.NewMaintenanceClient(conn), nil),
	}
	c.members[url] = m
	return m, nil
}

// urls are all client URLs known now, each once.
func (c *Client) urls() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return unique(slices.Concat(c.given, c.found))
}

// learn stores the client URLs of the members of a new list.
func (c *Client) learn(list []Member) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.found = nil
	for _, m := range list {
		c.found = append(c.found, m.ClientURLs...)
	}
}

// forget drops the URLs of a removed member, until a list has them again.
func (c *Client) forget(urls []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	dead := func(url string) bool { return slices.Contains(urls, url) }
	c.given, c.found = slices.DeleteFunc(c.given, dead), slices.DeleteFunc(c.found, dead)
}

func (c *Client) bounded(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, limit, errLimit)
}

// Members implements Cluster.
func (c *Client) Members(ctx context.Context) ([]Member, error) {
	ctx, cancel := c.bounded(ctx, c.limit)
	defer cancel()
	_, list, err := c.list(ctx)
	return list, err
}

// listed is what one member says the members are.
type listed struct {
	from    *member
	cluster uint64 // the ID of its cluster
	list    []Member
	err     error
}

// sameAs reports whether both are of one cluster with the same members. Names do
// not count: a member publishes its own after it has started.
func (l listed) sameAs(other listed) bool {
	byID := func(a, b Member) int { return cmp.Compare(a.ID, b.ID) }
	return l.cluster == other.cluster && slices.EqualFunc(
		slices.SortedFunc(slices.Values(l.list), byID), slices.SortedFunc(slices.Values(other.list), byID),
		func(a, b Member) bool {
			return a.ID == b.ID && a.Learner == b.Learner && slices.Equal(a.PeerURLs, b.PeerURLs)
		})
}

// The first list is compared with the lists that follow within the time that it
// took itself, within these bounds.
const (
	compareAtLeast = 20 * time.Millisecond
	compareAtMost  = 100 * time.Millisecond
)

// list asks all members at once for a linearizable list and takes the first,
// if no other list that comes soon contradicts it. The member that gave it
// votes, answers and has a quorum.
func (c *Client) list(ctx context.Context) (*member, []Member, error) {
	if ctx.Err() != nil {
		return nil, nil, context.Cause(ctx)
	}
	inner, cancel := context.WithCancelCause(ctx)
	defer cancel(errLimit)
	urls := c.urls()
	answers := make(chan listed, len(urls))
	for _, url := range urls {
		go func() { answers <- c.listAt(inner, url) }()
	}
	var lists []listed
	var errs []error
	var enough <-chan time.Time
	began := time.Now()
collect:
	for range urls {
		select {
		case a := <-answers:
			if a.err != nil {
				errs = append(errs, a.err)
				continue
			}
			lists = append(lists, a)
			if enough == nil {
				enough = time.After(min(max(time.Since(began), compareAtLeast), compareAtMost))
			}
		case <-enough:
			break collect
		}
	}
	if len(lists) == 0 {
		return nil, nil, worst(errs)
	}
	a, err := c.agreed(ctx, lists)
	if err != nil {
		return nil, nil, err
	}
	c.learn(a.list)
	return a.from, a.list, nil
}

// agreed returns the list that all of these linearizable ones agree on. Where
// they differ, it asks the same members again: the list may have changed from
// one answer to the next. It does not change back, so members that differ
// twice in the same way do not belong to one cluster: ErrClusters.
func (c *Client) agreed(ctx context.Context, lists []listed) (listed, error) {
	for {
		i := slices.IndexFunc(lists, func(l listed) bool { return !l.sameAs(lists[0]) })
		if i < 0 {
			return lists[0], nil
		}
		again, err := c.listAgain(ctx, lists)
		if err != nil {
			return listed{}, err
		}
		if lists[0].cluster != lists[i].cluster || slices.EqualFunc(lists, again, listed.sameAs) {
			return listed{}, fmt.Errorf("%w: %s and %s", ErrClusters, lists[0], lists[i])
		}
		lists = again
	}
}

// listAgain asks the members of lists at once for linearizable lists, and
// returns those of the members that answer, in the same order.
func (c *Client) listAgain(ctx context.Context, lists []listed) ([]listed, error) {
	inner, cancel := c.bounded(ctx, min(servesLimit, c.limit))
	defer cancel()
	again := make([]listed, len(lists))
	var asking sync.WaitGroup
	for i, l := range lists {
		asking.Go(func() { again[i] = c.listAt(inner, l.from.url) })
	}
	asking.Wait()
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	var errs []error
	again = slices.DeleteFunc(again, func(l listed) bool {
		if l.err != nil {
			errs = append(errs, l.err)
		}
		return l.err != nil
	})
	if len(again) == 0 {
		return nil, worst(errs)
	}
	return again, nil
}

// String names the cluster and its members for a person.
func (l listed) String() string {
	return fmt.Sprintf("%s says cluster ID %x, members %s", l.from.url, l.cluster, Describe(l.list...))
}

// listAt asks one member for a linearizable list.
func (c *Client) listAt(ctx context.Context, url string) listed {
	m, err := c.at(url)
	if err != nil {
		return listed{err: err}
	}
	r, err := m.cluster.MemberList(ctx)
	if err != nil {
		return listed{err: translate(ctx, m, err)}
	}
	return listed{from: m, cluster: r.Header.ClusterId, list: convert(r.Members)}
}

// Endpoints are the client URLs of the members that vote and have started, in
// the members' order, each once. Learners answer nearly nothing, so a client
// of the cluster must not be sent there.
func Endpoints(members []Member) []string {
	var urls []string
	for _, m := range members {
		if !m.Learner {
			urls = append(urls, m.ClientURLs...)
		}
	}
	return unique(urls)
}

func unique(all []string) []string {
	var once []string
	for _, s := range all {
		if !slices.Contains(once, s) {
			once = append(once, s)
		}
	}
	return once
}

// convert returns the members ordered by name, those without by id.
func convert(list []*pb.Member) []Member {
	var members []Member
	for _, m := range list {
		members = append(members, Member{
			ID: m.ID, Name: m.Name, Learner: m.IsLearner,
			PeerURLs: slices.Clone(m.PeerURLs), ClientURLs: slices.Clone(m.ClientURLs),
		})
	}
	slices.SortFunc(members, ByName)
	return members
}

func ByName(a, b Member) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID)) }

// TLS returns the settings of a client out of PEM: the CA that signed the
// members' certificates, and the client's certificate and key. It returns an
// error if one of them cannot be read or the key is not the certificate's;
// the error does not contain the key.
func TLS(ca, cert, key []byte) (*tls.Config, error) {
	for i, name := range []string{"CA", "client certificate", "client key"} {
		// The API server reads the same files, and does not decode them.
		if err := textfile.CheckEncoding([][]byte{ca, cert, key}[i]); err != nil {
			return nil, fmt.Errorf("etcd %s: %w; %s", name, err, textfile.ConvertFix("FILE"))
		}
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(ca) {
		return nil, errors.New("etcd CA: no certificate in PEM")
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, fmt.Errorf("etcd client certificate and key: %w", err)
	}
	return &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}, nil
}
