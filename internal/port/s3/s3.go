// Package s3 is the port to S3-compatible storage: a host whose files can be in a bucket.
package s3

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
)

const (
	// attempts is how often a request is sent while the storage is away or answers with
	// errors of its own: for about 9 seconds.
	attempts = 20
	// silence is how long a connection may stand still.
	silence = time.Minute
)

// scheme begins the paths of objects: s3://BUCKET/KEY.
const scheme = "s3://"

// IsObject reports whether a path leads to a bucket.
func IsObject(p string) bool { return strings.HasPrefix(p, scheme) }

// Join is path.Join for a name in a directory, which may be in a bucket. With the name "",
// the path of a directory in a bucket ends with a slash.
func Join(dir, name string) string {
	if IsObject(dir) {
		return strings.TrimRight(dir, "/") + "/" + name
	}
	return path.Join(dir, name)
}

// Dir is path.Dir, also for objects.
func Dir(p string) string {
	if IsObject(p) {
		return p[:strings.LastIndex(p, "/")+1]
	}
	return path.Dir(p)
}

// Config says how to reach the storage.
type Config struct {
	// Endpoint is a URL, or a host that is reached over TLS. "" is that of AWS. If its host
	// begins with the name of the bucket, the paths of requests do not have it, unless
	// the URL ends with /BUCKET.
	Endpoint string
	// Region is "" if the storage knows it.
	Region string
	// CAFile has the only CAs that are trusted. "" trusts those of the machine.
	CAFile string
	// CredentialsFile has the format of AWS. "" means the environment variables of AWS or,
	// without them, its usual file.
	CredentialsFile string
}

// Flags returns the flags of hactl that set c.
func (c Config) Flags() (flags []string) {
	for _, f := range [][2]string{{"endpoint", c.Endpoint}, {"region", c.Region}, {"ca-file", c.CAFile}, {"credentials-file", c.CredentialsFile}} {
		if f[1] != "" {
			flags = append(flags, "--s3-"+f[0]+"="+f[1])
		}
	}
	return flags
}

// Host is a host on which Stat, Open, Create, Mkdir and Remove also take paths of objects.
// The path of a directory in a bucket ends with a slash. An object appears when it is
// complete; the name of an unfinished upload begins like that of a temporary file, see
// host.TempPrefix.
type Host struct {
	host.Host
	config Config
	// redirect lets tests send all requests to their own server.
	redirect interface{ apply(*http.Transport) }

	versioning sync.Once // warns of it

	mu     sync.Mutex
	client *minio.Client
}

// Over returns the host with the storage. It connects when the first object is needed.
func Over(h host.Host, c Config) *Host { return &Host{Host: h, config: c} }

// locate returns the client, the bucket and the key for a path.
func (h *Host) locate(ctx context.Context, p string) (c *minio.Client, bucket, key string, err error) {
	bucket, key, _ = strings.Cut(strings.TrimPrefix(p, scheme), "/")
	if err := s3utils.CheckValidBucketName(bucket); err != nil {
		return nil, "", "", faults.CodeUsage.Fault(p+" is not in a bucket", err, "begin with the name of the bucket: s3://BUCKET/NAME")
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.client == nil {
		h.client, err = h.dial(ctx, bucket)
	}
	return h.client, bucket, key, err
}

func (h *Host) dial(ctx context.Context, bucket string) (*minio.Client, error) {
	transport, err := minio.DefaultTransport(false)
	if err != nil {
		return nil, err
	}
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := (&net.Dialer{Timeout: 10 * time.Second}).DialContext(ctx, network, address)
		return conn{c}, err
	}
	transport.TLSClientConfig = &tls.Config{}
	if file := h.config.CAFile; file != "" {
		data, err := h.ReadFile(ctx, file)
		roots := x509.NewCertPool()
		if err != nil || !roots.AppendCertsFromPEM(textfile.Decode(data)) {
			return nil, faults.CodeUsage.Fault(file+" has no CA", textOf(err), "give the CA of the storage as PEM: --s3-ca-file FILE")
		}
		transport.TLSClientConfig.RootCAs = roots
	}
	if h.redirect != nil {
		h.redirect.apply(transport)
	}
	keys, err := h.credentials(ctx, transport)
	if err != nil {
		return nil, err
	}
	endpoint := cmp.Or(h.config.Endpoint, "s3.amazonaws.com")
	if !strings.Contains(endpoint, "://") {
		endpoint = "https://" + endpoint
	}
	var c *minio.Client
	u, err := url.Parse(endpoint)
	if err == nil {
		o := &minio.Options{Creds: keys, Secure: u.Scheme == "https", Transport: transport, Region: h.config.Region, MaxRetries: attempts}
		if strings.Trim(u.Path, "/") == bucket {
			u.Path, o.BucketLookup = "", minio.BucketLookupPath
		} else if name, ok := strings.CutPrefix(u.Host, bucket+"."); ok {
			u.Host, o.BucketLookup = name, minio.BucketLookupDNS
		}
		c, err = minio.New(u.String(), o)
	}
	if err != nil {
		return nil, faults.CodeUsage.Fault(fmt.Sprintf("%q is not the endpoint of a storage", h.config.Endpoint), err,
			"give only its host and port: --s3-endpoint https://s3.example.com:9000")
	}
	return c, nil
}

// textOf returns the text of an error, which can be nil. fs.ErrNotExist would mean that an object does
// not exist.
func textOf(err error) error {
	if err == nil {
		return nil
	}
	return errors.New(err.Error())
}

// conn is a connection that ends when it stands still. The library would wait forever.
type conn struct{ net.Conn }

func (c conn) Read(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(silence))
	return c.Conn.Read(p)
}

func (c conn) Write(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(silence))
	return c.Conn.Write(p)
}
