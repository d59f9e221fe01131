package registry

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"go.yaml.in/yaml/v3"

	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/addons/chart"
)

const (
	// chartLayer is the media type of an archive in a registry (helm v4.2.0, pkg/registry/constants.go).
	chartLayer = "application/vnd.cncf.helm.chart.content.v1.tar+gzip"
	// maxIndex is the size of the largest index.yaml, in bytes.
	maxIndex = 64 << 20
)

// download is an archive, and the digests that identify it.
type download struct {
	archive []byte
	digests []string
}

// Chart returns the verified archive of a chart. The error is a *faults.Fault that names its entry.
func (c *Client) Chart(ctx context.Context, ch *spec.Chart) ([]byte, error) {
	if ch.Archive != nil {
		return ch.Archive, nil
	}
	fetch := c.fromRepository
	if ch.Repository == "" {
		fetch = func(ctx context.Context, ch *spec.Chart) (download, error) {
			return c.pull(ctx, ch.Reference+":"+ch.Version)
		}
	}
	d, err := fetch(ctx, ch)
	if err == nil {
		err = chart.CheckArchive(d.archive, ch.Version)
	}
	if err != nil {
		return nil, faults.CodePreflight.Fault(fmt.Sprintf("%s: cannot get %s %s", c.spec.Place(ch), ch.Reference, ch.Version), errors.New(textfile.Foreign(err.Error())),
			"check its name and version, and that your machine reaches the server",
			"for a private one, add its host to registries, with caFile and loginFile")
	}
	if sum := chart.Digest(d.archive); ch.Digest != "" && !slices.Contains(append(d.digests, sum), ch.Digest) {
		return nil, faults.CodePreflight.Fault(c.spec.Place(ch)+": the chart does not match its digest", errors.New("the server's archive has "+sum),
			"if you have changed the version, change the digest too", "otherwise find out why the server has other content")
	}
	return d.archive, nil
}

// tlsOnly refuses plain HTTP, to which the library would fall back for private addresses.
type tlsOnly struct{ next http.RoundTripper }

func (t tlsOnly) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme != "https" {
		return nil, errors.New("plain HTTP is not used")
	}
	return t.next.RoundTrip(r)
}

// pull gets oci://HOST/PATH:VERSION.
func (c *Client) pull(ctx context.Context, reference string) (d download, _ error) {
	ref, err := name.ParseReference(strings.ReplaceAll(strings.TrimPrefix(reference, "oci://"), "+", "_")) // a tag cannot have a plus
	if err != nil {
		return d, err
	}
	options := []remote.Option{remote.WithContext(ctx), remote.WithTransport(tlsOnly{c}), remote.WithAuthFromKeychain(c)}
	found, err := remote.Get(ref, options...)
	if err != nil {
		return d, err
	}
	manifest, err := v1.ParseManifest(bytes.NewReader(found.Manifest))
	if err != nil {
		return d, err
	}
	i := slices.IndexFunc(manifest.Layers, func(l v1.Descriptor) bool { return l.MediaType == chartLayer })
	if i < 0 {
		return d, errors.New("it is not a Helm chart")
	}
	layer, err := remote.Layer(ref.Context().Digest(manifest.Layers[i].Digest.String()), options...)
	if err != nil {
		return d, err
	}
	content, err := layer.Compressed() // which verifies the digest
	if err != nil {
		return d, err
	}
	defer func() { _ = content.Close() }()
	d.digests = []string{found.Digest.String()}
	d.archive, err = textfile.ReadAll(content, chart.MaxArchive)
	return d, err
}

func (c *Client) fromRepository(ctx context.Context, ch *spec.Chart) (d download, _ error) {
	base, err := url.Parse(ch.Repository + "/index.yaml")
	if err != nil {
		return d, err
	}
	text, err := c.get(ctx, base, maxIndex)
	if err != nil {
		return d, err
	}
	var index struct {
		Entries map[string][]struct {
			Version, Digest string
			URLs            []string
		}
	}
	if yaml.Unmarshal(text, &index) != nil {
		return d, errors.New("its index.yaml is not that of a chart repository")
	}
	for _, e := range index.Entries[ch.Reference] {
		if !chart.SameVersion(e.Version, ch.Version) || len(e.URLs) == 0 {
			continue
		}
		file, err := base.Parse(e.URLs[0])
		switch {
		case err != nil:
			return d, err
		case file.Scheme == "oci":
			return c.pull(ctx, e.URLs[0])
		case file.Scheme != "https" && ch.Digest == "" && e.Digest == "":
			return d, errors.New("the index has neither an HTTPS address nor a digest for it")
		}
		d.archive, err = c.get(ctx, file, chart.MaxArchive)
		// Real indexes have wrong digests, so that of the file decides where there is one.
		listed := "sha256:" + strings.TrimPrefix(e.Digest, "sha256:")
		if err == nil && ch.Digest == "" && e.Digest != "" && chart.Digest(d.archive) != listed {
			err = errors.New("its archive does not match the digest in the index; if you trust it, set digest: " + chart.Digest(d.archive))
		}
		return d, err
	}
	if versions := index.Entries[ch.Reference]; len(versions) > 0 {
		return d, errors.New("the repository does not have this version; its first is " + versions[0].Version)
	}
	return d, errors.New("the repository has no chart of this name")
}

// get sends a login only to its own host, and only with TLS. Go drops it in a redirect to another one.
func (c *Client) get(ctx context.Context, u *url.URL, limit int64) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Accept-Encoding", "identity") // or Go would unpack an archive that is labeled as gzip-encoded
	client := &http.Client{Transport: c}
	if u.Scheme == "https" {
		client.Transport = tlsOnly{c}
		if user, password, has := strings.Cut(c.spec.Registry(u.Host).Login, ":"); has {
			request.SetBasicAuth(user, password)
		}
	}
	response, err := client.Do(request)
	if failed, is := errors.AsType[*url.Error](err); is {
		return nil, failed.Err // after a redirect, the URL may have a token
	}
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the server answers %s for %s", response.Status, u.Path)
	}
	return textfile.ReadAll(response.Body, limit)
}
