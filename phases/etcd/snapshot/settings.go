package snapshot

import (
	"fmt"
	"io"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/certs/sealed"
)

// ConfigMaps returns the data of the ConfigMaps with the configuration of the saved cluster, by their names. An archive has
// them beside its database if an API server has answered its save. Unlike Open, this writes nothing to the disk.
func ConfigMaps(file io.ReaderAt, size int64, key sealed.Key) (map[string]map[string]string, error) {
	a, err := open(file, size)
	if err != nil {
		return nil, err
	}
	found := savedMaps{}
	if _, err := a.read(key, func(p Part, in io.Reader) error { return found.add(p.Name, in) }); err != nil {
		return nil, err
	}
	return found, nil
}

// savedMaps has the data of ConfigMaps by their names.
type savedMaps map[string]map[string]string

// add reads a part of an archive if that is a ConfigMap.
func (m savedMaps) add(part string, in io.Reader) error {
	if !strings.HasPrefix(part, "cluster/") {
		return nil
	}
	data, err := io.ReadAll(io.LimitReader(in, maxFiles))
	if err != nil {
		return err
	}
	var cm corev1.ConfigMap
	if err := yaml.Unmarshal(data, &cm); err != nil {
		return fmt.Errorf("read a ConfigMap: %w", err)
	}
	m[cm.Name] = cm.Data
	return nil
}
