package check

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

func TestOnlyServersThatStayListedAreChecked(t *testing.T) {
	const alive, gone = "10.0.0.11", "10.0.0.12"
	for name, c := range map[string]struct {
		node         string
		listed, want []string
		lapsesAfter  time.Duration
		atMost       time.Duration
	}{
		"Healthy":    {"cp-1", []string{alive}, []string{alive}, time.Hour, 0},
		"Lapses":     {"cp-1", []string{alive, gone}, []string{alive}, 20 * time.Second, 25 * time.Second},
		"OnlyStale":  {"cp-1", []string{gone}, []string{alive}, time.Second, 5 * time.Second},
		"Blocked":    {"cp-1", []string{alive, gone}, []string{alive, gone}, time.Hour, lapseLimit},
		"FromLaptop": {"", []string{gone}, []string{gone}, time.Hour, 2 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			api := kubetest.NewMemory()
			list := func(addresses ...string) {
				err := api.Put(t.Context(), &discoveryv1.EndpointSlice{
					ObjectMeta:  metav1.ObjectMeta{Name: "kubernetes", Namespace: metav1.NamespaceDefault},
					AddressType: discoveryv1.AddressTypeIPv4,
					Endpoints:   []discoveryv1.Endpoint{{Addresses: addresses}},
					Ports:       []discoveryv1.EndpointPort{{Port: new(int32(6443))}},
				})
				if err != nil {
					t.Error(err)
				}
			}
			list(c.listed...)
			defer time.AfterFunc(c.lapsesAfter, func() { list(alive) }).Stop()
			dial := func(url string) kube.API { return &proxying{stuck: url != "https://"+alive+":6443"} }
			s := &starter{Task: &Task{API: api, DialServer: dial, Node: c.node, Limit: time.Minute}, api: api}
			began := time.Now()
			var err error
			if s.cluster, err = s.survey(t.Context()); err != nil {
				t.Fatal(err)
			}
			s.dropLapsedServers(t.Context())
			var got []string
			for _, server := range s.Setup.APIServers {
				got = append(got, server.Node)
			}
			if took := time.Since(began); !slices.Equal(got, c.want) || took > c.atMost {
				t.Errorf("%s: %v after %s, want %v within %s", name, got, took, c.want, c.atMost)
			}
			if behind := s.cluster.servers.Endpoints[0].Addresses; !slices.Equal(behind, c.want) {
				t.Errorf("%s: the test Service would lead to %v", name, behind)
			}
		})
	}
}
