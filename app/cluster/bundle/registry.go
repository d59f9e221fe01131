package bundle

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/hactl/hactl/app/cluster/registry"
)

// pull returns an image whose layers are downloaded, and verified, as they are read.
func pull(ctx context.Context, client *registry.Client, image, arch, mirror string) (v1.Image, error) {
	via, err := url.Parse(mirror)
	if err != nil {
		return nil, err
	}
	var options []name.Option
	origin, path, _ := strings.Cut(image, "/")
	if mirror != "" {
		image = via.Host + "/" + path
	}
	if via.Scheme == "http" {
		options = append(options, name.Insecure)
	}
	ref, err := name.ParseReference(image, options...)
	if err != nil {
		return nil, err
	}
	img, err := remote.Image(ref, remote.WithContext(ctx), remote.WithTransport(transport{client, via, origin}),
		remote.WithAuthFromKeychain(client), remote.WithPlatform(v1.Platform{OS: "linux", Architecture: arch}))
	if err != nil {
		return nil, err
	}
	// Without an index, a registry returns its only image for any platform.
	config, err := img.ConfigFile()
	if err == nil && config.Architecture != arch {
		err = errors.New("it exists only for " + config.Architecture)
	}
	return img, err
}

// pullFix returns the advice for an error of pull.
func pullFix(err error) string {
	// The library has no type for it (go-containerregistry v0.22.1, transport/bearer.go).
	if strings.Contains(err.Error(), "is a private or link-local address") {
		return "let the registry name its token server by a DNS name, not by a private IP address"
	}
	return "check its name; a private registry needs an entry in registries, or a login in ~/.docker/config.json"
}

// transport asks a mirror as containerd does. It refuses plain HTTP elsewhere, to which the
// library would fall back for private addresses.
type transport struct {
	network http.RoundTripper
	mirror  *url.URL
	// origin is the registry that the image names.
	origin string
}

// mirrorPath returns the path of a request at a mirror. One such as /v2/PROJECT replaces /v2.
func mirrorPath(mirror, request string) string {
	mirror = strings.TrimSuffix(mirror, "/")
	root, _, hasProject := strings.Cut(mirror, "/v2/")
	switch {
	case !hasProject:
		return strings.TrimSuffix(mirror, "/v2") + request
	case request == "/v2/": // asks how to log in
		return root + request
	}
	return mirror + strings.TrimPrefix(request, "/v2")
}

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Host == t.mirror.Host && strings.HasPrefix(r.URL.Path, "/v2/") {
		r = r.Clone(r.Context())
		if query := r.URL.Query(); r.URL.Path != "/v2/" && t.origin != t.mirror.Host && !query.Has("ns") {
			// A mirror of several registries routes by it (containerd v2, core/remotes/docker/resolver.go).
			r.URL.RawQuery = strings.TrimPrefix(r.URL.RawQuery+"&ns="+url.QueryEscape(t.origin), "&")
		}
		r.URL.Scheme = t.mirror.Scheme
		r.URL.Path = mirrorPath(t.mirror.Path, r.URL.Path)
	}
	if r.URL.Scheme != "https" && t.mirror.Scheme != "http" {
		return nil, errors.New("only a registry mirror may use plain HTTP")
	}
	return t.network.RoundTrip(r)
}
