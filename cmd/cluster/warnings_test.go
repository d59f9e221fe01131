package cluster

import (
	"fmt"
	"slices"
	"testing"

	"github.com/hactl/hactl/app/cluster"
)

func TestTheWarningsOfManyHostsShareLines(t *testing.T) {
	var list []*warning
	for i := range 500 {
		host := fmt.Sprintf("w-%03d", i)
		for _, reason := range []string{"swap is on", fmt.Sprintf("fsync on %s takes %dms", host, 20+i), "port 80 is closed", "port 81 is closed"} {
			list = addWarning(list, cluster.Event{Host: host, Reason: reason})
		}
	}
	var texts []string
	for _, w := range list {
		if texts = append(texts, w.text); len(w.hosts)+len(w.alike) != 500 || len(w.String()) > 200 {
			t.Errorf("%d hosts in: %s", len(w.hosts)+len(w.alike), w)
		}
	}
	if want := []string{"swap is on", "fsync on w-000 takes 20ms", "port 80 is closed", "port 81 is closed"}; !slices.Equal(texts, want) {
		t.Errorf("got %q", texts)
	}
}
