package sharedsecret

import (
	"slices"
	"strings"
	"time"
)

// Annotation of ConfigMap cluster-info holds a Record. Everybody may read it, so it has
// only the IDs of tokens, which are not secret.
const Annotation = "hactl.io/shared-secrets"

// earlierKept is how many replaced secrets a Record remembers.
const earlierKept = 8

// Record says which shared secrets a cluster has had, by the IDs of their tokens. So a
// node that cannot join learns why.
type Record struct {
	ID      string    // of the current one, "" if there is none
	Expires time.Time // zero: never
	Earlier []string  // the newest first
}

// ParseRecord reads an annotation. What is not readable is left out: it may come from
// anyone.
func ParseRecord(text string) Record {
	var r Record
	current, earlier, _ := strings.Cut(text, ",")
	id, expires, _ := strings.Cut(current, "=")
	if !isID(id) {
		return r
	}
	r.ID = id
	r.Expires, _ = time.Parse(time.RFC3339, expires)
	for id := range strings.SplitSeq(earlier, ",") {
		if isID(id) && len(r.Earlier) < earlierKept {
			r.Earlier = append(r.Earlier, id)
		}
	}
	return r
}

func isID(text string) bool {
	return len(text) == idLength && !strings.ContainsFunc(text, func(r rune) bool { return (r < '0' || r > '9') && (r < 'a' || r > 'z') })
}

// Next returns the record after the secret with this token ID has become the current
// one.
func (r Record) Next(id string, expires time.Time) Record {
	earlier := slices.DeleteFunc(append([]string{r.ID}, r.Earlier...), func(e string) bool { return e == "" || e == id })
	return Record{ID: id, Expires: expires, Earlier: earlier[:min(len(earlier), earlierKept)]}
}

// String returns the annotation.
func (r Record) String() string {
	text := r.ID
	if !r.Expires.IsZero() {
		text += "=" + r.Expires.UTC().Format(time.RFC3339)
	}
	return strings.Join(append([]string{text}, r.Earlier...), ",")
}
