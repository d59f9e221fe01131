package failover

import (
	"reflect"
	"strings"
	"testing"

	"github.com/hactl/hactl/config"
)

func file(value config.Failover, args ...config.Arg) *config.Cluster {
	c := &config.Cluster{}
	c.Default()
	c.Failover = value
	c.ControllerManager.ExtraArgs = args
	return c
}

func period(value string) config.Arg {
	return config.Arg{Name: "node-monitor-grace-period", Value: value}
}

// timers are what the components see.
type timers struct {
	period string
	lease  int32
	dropIn bool
}

func timersOf(c *config.Cluster) timers {
	arg, _ := config.LastArg(c.ControllerManager.ExtraArgs, "node-monitor-grace-period")
	return timers{arg.Value, c.Kubelet.NodeLeaseDurationSeconds, c.Failover == config.FailoverFast}
}

func TestRollouts(t *testing.T) {
	external := func(c *config.Cluster) *config.Cluster {
		c.Etcd = config.Etcd{External: &config.ExternalEtcd{}}
		return c
	}
	for _, c := range []struct {
		reason   string
		from, to *config.Cluster
		want     []timers
	}{
		{"without the field, nothing changes", file(""), file("default"), nil},
		{"the kubelets come first", file(""), file("fast"), []timers{{"", 20, true}, {"30s", 20, true}}},
		{"the period goes first", file("fast"), file(""), []timers{{"", 20, true}, {}}},
		{"the user's period wins", file(""), file("fast", period("40s")), []timers{{"40s", 20, true}, {"40s", 20, true}}},
		{"and stays", file("fast", period("40s")), file("", period("40s")), []timers{{period: "40s"}}},
		{"even if it is hactl's value", file("fast", period("30s")), file("", period("30s")), []timers{{period: "30s"}}},
		{"a copy of the cluster's has hactl's", file("fast"), file("fast", controllerArgs()...), nil},
		{"external etcd keeps the user's", external(file("")), external(file("fast", period("30s"))), []timers{{"30s", 20, true}}},
		{"the period follows etcd in", external(file("fast")), file("fast"), []timers{{"", 20, true}, {"30s", 20, true}}},
		{"external etcd keeps the default", external(file("")), external(file("fast")), []timers{{"", 20, true}}},
		{"also when etcd moves out", file("fast"), external(file("fast")), []timers{{"", 20, true}}},
	} {
		t.Run(c.reason, func(t *testing.T) {
			now := c.from
			Add(now)
			var got []timers
			for range 4 {
				next := *c.to
				Follow(now, &next)
				if reflect.DeepEqual(&next, now) {
					break
				}
				for _, way := range [][2]*config.Cluster{{now, &next}, {&next, now}} {
					applied := Request(way[0], way[1])
					if Follow(way[0], applied); timersOf(applied) != timersOf(way[1]) {
						t.Errorf("a request for %v gives %v", timersOf(way[1]), timersOf(applied))
					}
				}
				now = &next
				got = append(got, timersOf(now))
			}
			if !reflect.DeepEqual(got, c.want) {
				t.Errorf("the rollouts have %v, want %v", got, c.want)
			}
		})
	}
}

func TestWarnings(t *testing.T) {
	slowKubelets := file("fast")
	slowKubelets.Kubelet.NodeLeaseDurationSeconds = 60
	sql, hastySQL := file("fast"), file("fast", period("35s"))
	sql.Datastore = &config.Datastore{}
	hastySQL.Datastore = sql.Datastore
	for c, want := range map[*config.Cluster]string{
		file("fast"):                "",
		file("", period("5s")):      "",
		file("fast", period("40s")): "",
		file("fast", period("20s")): "can become NotReady",
		slowKubelets:                "can become NotReady",
		sql:                         "keeps the default",
		hastySQL:                    "can become NotReady",
	} {
		if got := strings.Join(Warnings(c), "\n"); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%v: the warning is %q, want %q", timersOf(c), got, want)
		}
	}
}
