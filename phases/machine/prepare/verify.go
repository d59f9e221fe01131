package prepare

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"path"
	"regexp"
	"strings"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/download"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	downloadLimit = 512 << 20
	sumsLimit     = 64 << 10
)

// download creates file with the content of a release, unless that has the wrong checksum.
func (t *Task) download(ctx context.Context, r release, file string) error {
	want, err := t.checksum(ctx, r)
	if err != nil {
		return err
	}
	return t.Host.Create(ctx, file, 0o755, t.verified(ctx, r, want))
}

// verified returns a function that downloads a release, and fails unless it has the wanted sum.
func (t *Task) verified(ctx context.Context, r release, want string) func(io.Writer) error {
	progress := func(done, total int64) {
		text := "downloading " + r.name + ": " + report.Size(done)
		if total > 0 {
			text += " of " + report.Size(total)
		}
		workflow.Report(ctx, text)
	}
	return func(w io.Writer) error {
		workflow.Report(ctx, "downloading "+r.name+" "+r.version)
		hash := sha256.New()
		request := download.Request{Name: r.file, Limit: downloadLimit, Progress: progress}
		if err := t.Source.Copy(ctx, io.MultiWriter(w, hash), request); err != nil {
			return err
		}
		if got := hex.EncodeToString(hash.Sum(nil)); got != want {
			return faults.CodeFailed.Fault(t.Source.Address(r.file)+" has the wrong checksum",
				fmt.Errorf("its SHA-256 is %s instead of %s, so it is incomplete or was changed", got, want),
				"on a mirror, copy it again from https://"+r.file,
				"otherwise check whether a proxy changes downloads", sameAgain)
		}
		return nil
	}
}

// checksum returns the SHA-256 that a release must have, in hexadecimal.
func (t *Task) checksum(ctx context.Context, r release) (string, error) {
	if t.Checksums != "" {
		sum, err := findSum(t.Checksums, r.file)
		if err != nil {
			return "", faults.CodeUsage.Fault("the file of --checksum-file cannot verify "+r.name, err,
				"give it one line such as: SHA256  "+r.file)
		}
		return sum, nil
	}
	published, err := t.Source.Text(ctx, r.sums, sumsLimit)
	if err != nil {
		return "", err
	}
	if words := strings.Fields(published); len(words) == 1 { // the sum alone
		published = words[0] + "  " + path.Base(r.file)
	}
	sum, err := findSum(published, r.file)
	if err != nil {
		return "", faults.CodeFailed.Fault(t.Source.Address(r.sums)+" cannot verify "+r.name, err,
			"check that it is a copy of https://"+r.sums+", and not a page of a proxy")
	}
	return sum, nil
}

var errNoSum = errors.New("it has no SHA-256 sum")

// sumLine matches a line that sha256sum prints.
var sumLine = regexp.MustCompile(`^([[:xdigit:]]{64})[\s\p{Zs}]+\*?(.+)$`)

// findSum returns the sum of a file in a list. The list may name it with more or fewer leading
// directories. Other lines, such as those of a signature, are ignored.
func findSum(list, file string) (string, error) {
	sum := ""
	for line := range strings.Lines(strings.ReplaceAll(list, "\r", "\n")) {
		found := sumLine.FindStringSubmatch(strings.TrimSpace(line))
		if found == nil {
			continue
		}
		listed := path.Join("/", strings.ReplaceAll(found[2], `\`, "/"))
		if !strings.HasSuffix("/"+file, listed) && !strings.HasSuffix(listed, "/"+file) {
			continue
		}
		if sum != "" && !strings.EqualFold(sum, found[1]) {
			return "", errors.New("it has two different sums for " + path.Base(file))
		}
		sum = strings.ToLower(found[1])
	}
	if sum == "" {
		return "", fmt.Errorf("%w for %s", errNoSum, path.Base(file))
	}
	return sum, nil
}
