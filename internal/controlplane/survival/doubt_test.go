package survival

import "testing"

func TestNoFailureIsToleratedWhileTheMembersAreInDoubt(t *testing.T) {
	for reason, doubt := range map[string]edit{
		"two clusters":          func(p *Picture) { p.Members[0].Cluster = "2" },
		"etcd has not answered": func(p *Picture) { p.Unlisted = "timeout" },
	} {
		p := stacked(5)
		doubt(&p)
		if got := p.Tolerance(); got != 0 {
			t.Errorf("%s: it tolerates %d", reason, got)
		}
	}
}

func TestClusterOnSQLIsJudgedByItsServers(t *testing.T) {
	for planes, want := range map[int]Answer{1: No, 2: Yes} {
		p := stacked(planes)
		p.Members = nil
		if got := p.Without(Loss{"a", Machine}); got.Answer != want {
			t.Errorf("one of %d: got %+v, want %s", planes, got, want)
		}
	}
}
