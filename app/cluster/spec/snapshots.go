package spec

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"k8s.io/utils/ptr"

	"github.com/hactl/hactl/config/kubeadm/wire"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// Where the hosts that save snapshots get the files for a bucket.
const (
	bucketCredentials = "/etc/hactl/snapshots-s3-credentials"
	bucketCA          = "/etc/hactl/snapshots-s3-ca.crt"
)

// Snapshots has the flags of hactl etcd snapshot, each as --NAME=VALUE.
type Snapshots struct {
	// Save says where snapshots go, and for whom. Schedule says when.
	Save, Schedule []string
	// Access identifies the content of the files for a bucket.
	Access string
	// Disabled says that no timer saves any.
	Disabled bool
}

// KeylessFlag takes the place of the recipients in a file that has none.
const KeylessFlag = "--keyless"

var (
	bucket = regexp.MustCompile(`^s3://[a-z0-9][a-z0-9.-]{1,61}[a-z0-9](/[\w.=+-]+)*$`)
	region = regexp.MustCompile(`^[\w-]{0,64}$`)
)

func (l *loader) readSnapshots(w *wire.Snapshots) {
	if w == nil {
		return
	}
	every, keep, verify := 24*time.Hour, ptr.Deref(w.Keep, snapshot.KeylessKeep), ptr.Deref(w.VerifyEvery, snapshot.KeylessVerifyEvery)
	if w.Every != nil {
		every = w.Every.Duration
	} else if len(w.Recipients) == 0 {
		every = snapshot.KeylessEvery
	}
	if every < time.Hour || every > 720*time.Hour {
		l.problem("snapshots.every", "", "must be from 1h to 720h")
	}
	if keep < 2 {
		l.problem("snapshots.keep", "", "must be at least 2, because the last snapshot stays until the next one is complete")
	}
	if verify < 0 {
		l.problem("snapshots.verifyEvery", "write 0 to verify none", "cannot be negative")
	}
	dir := strings.TrimSuffix(cmp.Or(w.Directory, snapshot.Dir), "/")
	l.Snapshots = &Snapshots{
		Save:     append(l.recipientFlags(w.Recipients), "--directory="+dir),
		Schedule: scheduleFlags(every, keep, verify),
		Disabled: w.Disabled,
	}
	if len(w.Recipients) == 0 {
		l.Snapshots.Save = append(l.Snapshots.Save, KeylessFlag)
	}
	switch {
	case bucket.MatchString(dir):
		l.readBucket(w.S3)
	case !isHostPath(dir):
		l.problem("snapshots.directory", "write one such as /backup or s3://BUCKET/PREFIX", "%.80q is neither a directory of the hosts nor in a bucket", w.Directory)
	case w.S3 != wire.S3{}:
		l.problem("snapshots.s3", "set directory: s3://BUCKET/PREFIX", "has no effect on the directory %s", dir)
	}
}

func scheduleFlags(every time.Duration, keep, verify int32) []string {
	return []string{"--every=" + every.String(), fmt.Sprint("--keep=", keep), fmt.Sprint("--verify-every=", verify)}
}

// checkKeyless refuses snapshots without recipients that would take the data to another place.
func (l *loader) checkKeyless() {
	const fix = "list the public key that age-keygen prints, or an SSH public key"
	if l.Snapshots == nil || !slices.Contains(l.Snapshots.Save, KeylessFlag) {
		return
	}
	if l.Snapshots.Directory() != snapshot.Dir {
		l.problem("snapshots.recipients", fix, "is required for another directory than %s", snapshot.Dir)
	} else if obstacle := l.KeylessObstacle(); obstacle != "" && !l.Snapshots.Disabled {
		l.problem("snapshots.recipients", fix, "is required: snapshots need a key, because %s", obstacle)
	}
}

// KeylessObstacle returns why the control planes must save no keyless snapshots of the file's datastore, "" if they may.
func (s *Spec) KeylessObstacle() string {
	if len(s.Present(Etcd)) > 0 {
		return ""
	}
	return snapshot.DatastoreObstacle(&s.Cluster)
}

// DefaultSnapshotFlags returns the timer's flags for a file that says nothing of snapshots.
func (s *Spec) DefaultSnapshotFlags() []string {
	flags := scheduleFlags(snapshot.KeylessEvery, snapshot.KeylessKeep, snapshot.KeylessVerifyEvery)
	if s.MetricsDir != "" {
		flags = append(flags, "--metrics-dir="+s.MetricsDir)
	}
	return append(flags, "--directory="+snapshot.Dir, KeylessFlag)
}

func (l *loader) recipientFlags(given []string) (flags []string) {
	var keys []string
	for i, text := range limited(l, "snapshots.recipients", given) {
		words := strings.Fields(text)
		key := strings.Join(words[:min(len(words), 2)], " ") // without the comment of an SSH key
		field := fmt.Sprintf("snapshots.recipients[%d]", i)
		// The error would quote the text, which may be the private key.
		if _, err := sealed.Encrypt(io.Discard, sealed.Lock{Recipients: []string{key}}); err != nil {
			l.problem(field, "write age1… or the line of a .pub file", "is not a usable public key")
			continue
		}
		if err := sealed.CheckKinds(append(keys, key)); err != nil {
			l.problem(field, "list only keys of one kind", "is of another kind than the keys before it: %v", err)
			continue
		}
		keys, flags = append(keys, key), append(flags, "--recipient="+key)
	}
	return flags
}

func (l *loader) readBucket(w wire.S3) {
	s := l.Snapshots
	if w.Endpoint != "" && l.checkServer("snapshots.s3.endpoint", w.Endpoint, "put the keys into credentialsFile") != nil {
		s.Save = append(s.Save, "--s3-endpoint="+w.Endpoint)
	}
	if !region.MatchString(w.Region) {
		l.problem("snapshots.s3.region", "", "%.80q is not a region", w.Region)
	} else if w.Region != "" {
		s.Save = append(s.Save, "--s3-region="+w.Region)
	}
	if w.CredentialsFile == "" {
		l.problem("snapshots.s3.credentialsFile", "name a local file in the format of AWS", "is required for a bucket")
	}
	for _, given := range []struct{ field, flag, from, to string }{
		{"caFile", "--s3-ca-file=", w.CAFile, bucketCA}, {"credentialsFile", "--s3-credentials-file=", w.CredentialsFile, bucketCredentials},
	} {
		if given.from == "" {
			continue
		}
		f := l.readFile("snapshots.s3."+given.field, given.from)
		s.Save, s.Access = append(s.Save, given.flag+given.to), s.Access+f.SHA256
		for _, role := range []Role{ControlPlane, Etcd} {
			l.Files = append(l.Files, File{To: given.to, Role: role, Content: f.Content, SHA256: f.SHA256})
		}
	}
}

func (l *loader) readMetricsDir(given string) {
	if given == "" {
		return
	}
	l.MetricsDir = strings.TrimSuffix(given, "/")
	if !isHostPath(l.MetricsDir) {
		l.problem("metricsDir", "write that of node-exporter's textfile collector, such as /var/lib/prometheus/node-exporter",
			"%.80q is not a directory of the hosts", given)
	}
	if l.Snapshots != nil {
		l.Snapshots.Schedule = append(l.Snapshots.Schedule, "--metrics-dir="+l.MetricsDir)
	}
}

// values returns those of a flag in Save. Like the methods that use it, it accepts nil.
func (s *Snapshots) values(flag string) (list []string) {
	if s == nil {
		return nil
	}
	for _, word := range s.Save {
		if value, found := strings.CutPrefix(word, "--"+flag+"="); found {
			list = append(list, value)
		}
	}
	return list
}

// IsDisabled reports whether the file turns snapshots off.
func (s *Snapshots) IsDisabled() bool { return s != nil && s.Disabled }

// IsScheduled reports whether the file asks for a timer.
func (s *Snapshots) IsScheduled() bool { return s != nil && !s.Disabled }

// IsKeyless reports whether the file asks for a timer, and has no recipients.
func (s *Snapshots) IsKeyless() bool { return s.IsScheduled() && len(s.Recipients()) == 0 }

// Recipients returns the public keys for which snapshots are encrypted.
func (s *Snapshots) Recipients() []string { return s.values("recipient") }

// Directory returns where the hosts save snapshots.
func (s *Snapshots) Directory() string { return cmp.Or(append(s.values("directory"), snapshot.Dir)...) }

// BucketFlags returns the flags with which a host reaches a path, none unless that is in a bucket.
func (s *Snapshots) BucketFlags(path string) []string {
	if s == nil || !strings.HasPrefix(path, "s3://") {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(s.Save), func(flag string) bool { return !strings.HasPrefix(flag, "--s3-") })
}
