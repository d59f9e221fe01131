package nodeinfo

import (
	"testing"
	"time"
)

func TestOrderOfBuilds(t *testing.T) {
	early, late := time.Unix(1000, 0), time.Unix(2000, 0)
	for _, c := range []struct {
		a, b Build
		want int
	}{
		{Build{"v1.9.0", late}, Build{"v1.10.0", early}, -1},
		{Build{Version: "v1.2.0-rc.1"}, Build{Version: "v1.2.0"}, -1},
		{Build{Version: "v1.2.0"}, Build{Version: "v1.2.0-3-gabc123-dirty"}, -1},
		{Build{Version: "v1.2.0-dirty"}, Build{Version: "v1.2.0"}, 0},
		{Build{"f583e67", early}, Build{"1d6b4eb", late}, -1},
		{Build{"4583e67", early}, Build{Version: "v1.0.0"}, 0},
		{Build{}, Build{"v1.0.0", late}, 0},
	} {
		if got, back := c.a.Compare(c.b), c.b.Compare(c.a); got != c.want || back != -c.want {
			t.Errorf("%v and %v: %d and %d, want %d", c.a, c.b, got, back, c.want)
		}
	}
}
