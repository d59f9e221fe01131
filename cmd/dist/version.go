package main

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var (
	tagged   = regexp.MustCompile(`^v?(\d+\.\d+\.\d+)(-[0-9A-Za-z.]+)??(-\d+-g[0-9a-f]+)?(-dirty)?$`)
	untagged = regexp.MustCompile(`^[0-9a-f]{7,40}(-dirty)?$`)
)

// packageVersion converts the output of git describe to a version that dpkg and rpm
// order correctly: a prerelease before its release, and later commits after it.
func packageVersion(version string, date time.Time) (string, error) {
	if untagged.MatchString(version) {
		return "0.0.0+git" + date.Format("20060102150405") + "." + strings.ReplaceAll(version, "-", "."), nil
	}
	m := tagged.FindStringSubmatch(version)
	if m == nil {
		return "", fmt.Errorf("%q is not a version: tag the commit, or set one: make dist VERSION=v1.2.3", version)
	}
	prerelease := strings.Replace(m[2], "-", "~", 1)
	later := strings.Replace(m[3]+m[4], "-", "+", 1)
	return m[1] + prerelease + strings.ReplaceAll(later, "-", "."), nil
}

// sourceDate returns the time of all files: SOURCE_DATE_EPOCH, or that of the commit.
func sourceDate(ctx context.Context) (date time.Time, err error) {
	epoch := os.Getenv("SOURCE_DATE_EPOCH")
	if epoch == "" {
		if epoch, err = run(ctx, nil, "git", "log", "-1", "--no-show-signature", "--format=%ct"); err != nil {
			return date, fmt.Errorf("%woutside a git repository, set SOURCE_DATE_EPOCH", err)
		}
	}
	seconds, err := strconv.ParseUint(epoch, 10, 32)
	if err != nil {
		return date, fmt.Errorf("SOURCE_DATE_EPOCH is %q: set it to a number of seconds since 1970", epoch)
	}
	return time.Unix(int64(seconds), 0).UTC(), nil
}
