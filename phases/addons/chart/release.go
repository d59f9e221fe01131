package chart

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"path"
	"regexp"
	"strconv"
	"strings"

	"sigs.k8s.io/yaml"
)

// Limits of a chart, in bytes. Helm keeps chart, values and manifest in one Secret of 1 MiB,
// compressed.
const (
	MaxArchive  = 4 << 20
	MaxValues   = 1 << 20
	maxUnpacked = 100 << 20 // helm v4.2.0, pkg/chart/loader/archive
)

// Labels of the Secret in which helm stores a revision. Later revisions inherit them.
const (
	// IDLabel has the ID of what hactl has installed.
	IDLabel = "hactl.io/id"
	// RevisionLabel has the number of the revision that hactl has made.
	RevisionLabel = "hactl.io/revision"
	// Selector selects the revisions that say something about the present.
	Selector = "owner=helm,status!=superseded"
)

// Deployed is the status of the revision that is in effect.
const Deployed = "deployed"

var releaseName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,51}[a-z0-9])?$`)

// IsReleaseName reports whether a text can name a release.
func IsReleaseName(name string) bool { return releaseName.MatchString(name) }

// Digest returns that of an archive, as a repository lists it.
func Digest(archive []byte) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(archive)) }

// ID identifies a chart together with its values.
func ID(origin string, values []byte) string {
	sum := sha256.Sum256(append([]byte(origin+"\n"), values...))
	return fmt.Sprintf("%x", sum[:16])
}

// Release is the state of a release. Its zero value is one that does not exist.
type Release struct {
	// Revision is the number of the latest one, and Status helm's word for its state.
	Revision int
	Status   string
	// ID is that of the last revision that hactl has made, "" if there is none.
	ID string
	// Own says that this is the latest one.
	Own bool
	// Works says that some revision is deployed.
	Works bool
	// InEffect is the number of the last revision that is deployed, and InEffectOwn says that hactl
	// has made it.
	InEffect    int
	InEffectOwn bool
}

// With returns the state with one more revision, which has these labels.
func (r Release) With(labels map[string]string) Release {
	number, _ := strconv.Atoi(labels["version"]) // a Secret without one is no revision
	own := labels[RevisionLabel] == labels["version"]
	if labels["status"] == Deployed && number > r.InEffect {
		r.Works, r.InEffect, r.InEffectOwn = true, number, own
	}
	if number > r.Revision {
		r.Revision, r.Status, r.ID, r.Own = number, labels["status"], labels[IDLabel], own
	}
	return r
}

// Is reports whether hactl has deployed that ID, and nothing has happened to the release since.
func (r Release) Is(id string) bool { return r.Own && r.Status == Deployed && r.ID == id }

// Pending reports whether a helm has begun the latest revision, and not ended it.
func (r Release) Pending() bool { return strings.HasPrefix(r.Status, "pending-") }

// CheckArchive returns an error unless the data is a packaged chart, of that version if it is set.
func CheckArchive(archive []byte, version string) error {
	has, err := VersionOf(archive)
	if err == nil && version != "" && !SameVersion(has, version) {
		return fmt.Errorf("it has the version %.80q, not %s", has, version)
	}
	return err
}

// VersionOf returns the version of a packaged chart.
func VersionOf(archive []byte) (string, error) {
	plain, err := gzip.NewReader(bytes.NewReader(archive))
	if err != nil {
		return "", errors.New("it is not a compressed archive")
	}
	for entries := tar.NewReader(io.LimitReader(plain, maxUnpacked)); ; {
		entry, err := entries.Next()
		if err != nil {
			return "", fmt.Errorf("it has no Chart.yaml within %d MiB", maxUnpacked>>20)
		}
		if found, _ := path.Match("*/Chart.yaml", entry.Name); !found {
			continue
		}
		var metadata struct{ Name, Version string }
		text, err := io.ReadAll(io.LimitReader(entries, MaxValues))
		if err != nil || yaml.Unmarshal(text, &metadata) != nil || metadata.Name == "" {
			return "", errors.New("its Chart.yaml is damaged")
		}
		return metadata.Version, nil
	}
}

// SameVersion compares the versions of charts, in which a leading v is optional.
func SameVersion(a, b string) bool { return strings.TrimPrefix(a, "v") == strings.TrimPrefix(b, "v") }
