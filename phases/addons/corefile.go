package addons

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/coredns/caddy/caddyfile"
	"github.com/coredns/corefile-migration/migration"
	"github.com/coredns/corefile-migration/migration/corefile"
	"github.com/pmezard/go-difflib/difflib"

	"github.com/hactl/hactl/internal/report"
)

// corefileLimit is the largest Corefile that is migrated, in bytes. The library takes seconds for
// thousands of lines, which counts against the limit of a call to the API.
const corefileLimit = 64 << 10

// errCorefileSyntax is for what the library would read wrongly, or drop when it writes: blocks on
// one line, empty or deeply nested ones, and some quotes (corefile-migration v1.0.36, corefile.go).
var errCorefileSyntax = errors.New("the migration does not understand all of its syntax")

// migrateCorefile returns the Corefile for the CoreDNS with the image tag to. Lines that need no
// change stay as they are. The error says why the library cannot vouch for a result.
func migrateCorefile(text, from, to string) (migrated string, err error) {
	defer func() {
		if recover() != nil { // the library indexes arguments and blocks that may be missing
			migrated, err = "", errCorefileSyntax
		}
	}()
	from, to = coreDNSVersion(from), coreDNSVersion(to)
	if err := checkVersions(from, to); err != nil {
		return "", err
	}
	if len(text) > corefileLimit {
		return "", fmt.Errorf("it is larger than %d KiB", corefileLimit>>10)
	}
	parsed, err := corefile.New(text)
	if err != nil {
		return "", err
	}
	before := parsed.ToString()
	if !slices.Equal(directives(text), directives(before)) {
		return "", errCorefileSyntax
	}
	after, err := migration.Migrate(from, to, text, false)
	if err == nil {
		err = checkKnown(after, from, to)
	}
	if err != nil || after == before {
		return text, err
	}
	migrated = keepLayout(text, after)
	// A run that is interrupted before the Deployment changes migrates its result again.
	again, err := migration.Migrate(from, to, migrated, false)
	if err != nil || !slices.Equal(directives(again), directives(after)) {
		return "", errors.New("the migration does not reach a final result")
	}
	return migrated, nil
}

// coreDNSVersion returns "1.11.1" for tags such as v1.11.1 and v1.11.1-vendor.2.
func coreDNSVersion(tag string) string {
	version, _, _ := strings.Cut(strings.TrimPrefix(tag, "v"), "-")
	return version
}

func checkVersions(from, to string) error {
	for _, version := range []string{from, to} {
		if !slices.Contains(migration.ValidVersions(), version) {
			return fmt.Errorf("the migration does not know the version %.40q", version)
		}
	}
	if migration.ValidUpMigration(from, to) != nil {
		return errors.New("the migration only leads to later versions")
	}
	return nil
}

// checkKnown returns an error if the library does not know a plugin or an option of its result. The
// original cannot be asked: what one version removes is unknown to all later ones.
func checkKnown(migrated, from, to string) error {
	notices, err := migration.Unsupported(from, to, migrated)
	var unknown []string
	for _, n := range notices {
		name := fmt.Sprintf("%.60q", strings.TrimSpace(n.Plugin+" "+n.Option))
		if n.Version == to && !slices.Contains(unknown, name) {
			unknown = append(unknown, name)
		}
	}
	if len(unknown) > 0 {
		return errors.New("the migration does not know " + report.Names(unknown, report.Most))
	}
	return err
}

// directive returns the words of a line without its layout and comment, "" if it has none.
func directive(line string) string {
	var words []string
	for d := caddyfile.NewDispenser("Corefile", strings.NewReader(line)); d.Next(); {
		words = append(words, fmt.Sprintf("%q", d.Val()))
	}
	return strings.Join(words, " ")
}

func directives(text string) (list []string) {
	for line := range strings.Lines(text) {
		if d := directive(line); d != "" {
			list = append(list, d)
		}
	}
	return list
}

// keepLayout returns the directives of migrated with the layout and the comments of original, which
// the library drops. A changed line that has a comment becomes one.
func keepLayout(original, migrated string) string {
	var old, comments []string // comments[i] precedes old[i]
	pending := ""
	for line := range strings.Lines(strings.TrimSuffix(original, "\n") + "\n") {
		if directive(line) == "" {
			pending += line
			continue
		}
		old, comments, pending = append(old, line), append(comments, pending), ""
	}
	next := slices.DeleteFunc(slices.Collect(strings.Lines(strings.TrimSuffix(migrated, "\n")+"\n")),
		func(line string) bool { return directive(line) == "" })
	var b strings.Builder
	for _, op := range difflib.NewMatcherWithJunk(directives(original), directives(migrated), false, nil).GetOpCodes() {
		for i := op.I1; i < op.I2; i++ {
			b.WriteString(comments[i])
			if op.Tag == 'e' {
				b.WriteString(old[i])
			} else if strings.Contains(old[i], "#") {
				b.WriteString("#" + old[i])
			}
		}
		if op.Tag != 'e' {
			b.WriteString(strings.Join(next[op.J1:op.J2], ""))
		}
	}
	return b.String() + pending
}
