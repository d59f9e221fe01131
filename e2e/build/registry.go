//go:build linux

package build

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
)

// descriptor and ociManifest are those of the image specification of the Open Container Initiative.
type descriptor struct {
	MediaType string `json:"mediaType"`
	Digest    string `json:"digest"`
	Size      int    `json:"size"`
}

type ociManifest struct {
	SchemaVersion int          `json:"schemaVersion"`
	MediaType     string       `json:"mediaType"`
	Config        descriptor   `json:"config"`
	Layers        []descriptor `json:"layers"`
}

const ociImage = "application/vnd.oci.image."

// imagesWithPodNetwork returns all images of the lab, also for flannel and the policy controller.
func (b *builder) imagesWithPodNetwork(ctx context.Context) ([]image, error) {
	version, err := b.nodeTools(ctx).version()
	if err != nil {
		return nil, err
	}
	router, err := b.routerImages(ctx)
	flannel := image{name: "ghcr.io/flannel-io/flannel:" + version, layers: []string{"flannel"}}
	return append(append(b.images(), flannel), router...), err
}

// registryStorage returns the storage of a registry with those images.
func (b *builder) registryStorage(ctx context.Context, root string, mirror Mirror, bins binaries) (string, error) {
	images, err := b.imagesWithPodNetwork(ctx)
	if err != nil {
		return "", err
	}
	etcd, err := b.etcdServer(ctx, earlierEtcd)
	if err != nil {
		return "", err
	}
	if _, has := b.others.etcd[earlierEtcd]; !has {
		images = append(images, image{name: registry + "etcd:" + earlierEtcd, layers: []string{"earlier-etcd"}})
	}
	images = append(images, image{name: "ghcr.io/flannel-io/flannel:" + earlierFlannel, layers: []string{"flannel"}})
	ipset, err := b.ipsetFiles(ctx, root)
	if err != nil {
		return "", err
	}
	parts := []string{root, mirror.Busybox, ipset, bins.key(inImages...), bins.key("flanneld", "kube-router"), fmt.Sprint(images)}
	parts = append(parts, flannelApplets...)
	key := digest(append(parts, b.others.keys()...)...)
	return b.cache.ensure(ctx, "registry", key, func(ctx context.Context, dir string) error {
		done := b.log.during("fill the image registry", nil)
		defer done()
		layers, err := b.layers(ctx, root, bins)
		if err != nil {
			return err
		}
		layers["earlier-etcd"] = etcdLayer(filepath.Join(etcd, "etcd"), bins)
		layers["flannel"] = flannelLayer(layers["proxy"], bins.path("flanneld"), mirror.Busybox)
		layers["kube-router"] = routerLayer(layers["proxy"], bins.path("kube-router"), ipset, mirror.Busybox)
		return fillRegistry(dir, b.arch, layers, images)
	})
}

func fillRegistry(dir, arch string, layers map[string]layer, images []image) error {
	store := imageStore{dir: dir, compressed: map[string]descriptor{}, plain: map[string]written{}}
	for name, l := range layers {
		if err := store.addLayer(name, l); err != nil {
			return fmt.Errorf("layer %s: %w", name, err)
		}
	}
	for _, img := range images {
		if err := store.addImage(arch, img); err != nil {
			return fmt.Errorf("image %s: %w", img.name, err)
		}
	}
	return nil
}

// flannelApplets are the programs of BusyBox that flannel's start script runs.
var flannelApplets = []string{"sh", "awk", "cat", "grep", "ip", "mv", "ping", "rm", "sleep", "sort"}

// flannelLayer has, like flannel's own image, BusyBox and the packet filter's tools.
func flannelLayer(filters layer, flanneld, busybox string) layer {
	l := layer{files: maps.Clone(filters.files), links: maps.Clone(filters.links)}
	delete(l.files, "usr/local/bin/kube-proxy")
	l.files["opt/bin/flanneld"], l.files["usr/bin/busybox"] = flanneld, busybox
	for _, applet := range flannelApplets {
		l.links["usr/bin/"+applet] = "busybox"
	}
	return l
}

// imageStore writes the layout of a registry's file system driver (distribution v2.8,
// registry/storage/paths.go).
type imageStore struct {
	dir        string
	compressed map[string]descriptor // by the name of the layer
	plain      map[string]written
}

func (s imageStore) path(elements ...string) string {
	return filepath.Join(s.dir, "docker/registry/v2", filepath.Join(elements...))
}

func (s imageStore) write(data []byte, elements ...string) error {
	file := s.path(elements...)
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, data, 0o644)
}

func (s imageStore) addBlob(kind string, data []byte) (descriptor, error) {
	sum := fmt.Sprintf("%x", sha256.Sum256(data))
	return descriptor{ociImage + kind, "sha256:" + sum, len(data)}, s.write(data, "blobs/sha256", sum[:2], sum, "data")
}

func (s imageStore) addLayer(name string, l layer) (err error) {
	if s.plain[name], err = writeLayer(filepath.Join(s.dir, name+".tar"), l); err != nil {
		return err
	}
	plain, err := os.Open(s.plain[name].file)
	if err != nil {
		return err
	}
	var compressed bytes.Buffer
	w, _ := gzip.NewWriterLevel(&compressed, gzip.BestSpeed) // the level is valid
	_, err = io.Copy(w, plain)
	if err := errors.Join(err, w.Close(), plain.Close(), os.Remove(plain.Name())); err != nil {
		return err
	}
	s.compressed[name], err = s.addBlob("layer.v1.tar+gzip", compressed.Bytes())
	return err
}

// addImage stores an image under its name without the host, as a mirror has it.
func (s imageStore) addImage(arch string, img image) error {
	m := ociManifest{SchemaVersion: 2, MediaType: ociImage + "manifest.v1+json"}
	config, err := json.Marshal(img.config(arch, s.plain))
	if err != nil {
		return err
	}
	if m.Config, err = s.addBlob("config.v1+json", config); err != nil {
		return err
	}
	for _, name := range img.layers {
		m.Layers = append(m.Layers, s.compressed[name])
	}
	data, err := json.Marshal(m)
	if err != nil {
		return err
	}
	repository, _ := img.inRegistry()
	for _, blob := range append(m.Layers, m.Config) {
		if err := s.link(repository+"/_layers/"+blob.Digest, blob); err != nil {
			return err
		}
	}
	return s.tag(img, "manifest.v1+json", data)
}

// inRegistry returns the directories of the image's repository and of its tag.
func (img image) inRegistry() (repository, tag string) {
	_, name, _ := strings.Cut(img.name, "/")
	name, tag, _ = strings.Cut(name, ":")
	repository = "repositories/" + name
	return repository, repository + "/_manifests/tags/" + tag + "/current"
}

func (s imageStore) link(dir string, to descriptor) error {
	return s.write([]byte(to.Digest), strings.ReplaceAll(dir, ":", "/"), "link")
}

// tag stores a manifest or an index, and gives it the image's name.
func (s imageStore) tag(img image, kind string, data []byte) error {
	stored, err := s.addBlob(kind, data)
	repository, tag := img.inRegistry()
	return errors.Join(err, s.link(repository+"/_manifests/revisions/"+stored.Digest, stored), s.link(tag, stored))
}
