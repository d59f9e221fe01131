package etcd_test

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/etcd"
)

func TestTuning(t *testing.T) {
	for _, version := range []string{"3.5.21", "3.7.0"} {
		setup := etcd.Setup{Name: "cp-1", Address: netip.MustParseAddr("10.0.0.11"), CertDir: "/pki", DataDir: "/data", Version: version}
		command := []string{"etcd"}
		for name, value := range setup.Flags(etcd.Founding("cp-1", "https://10.0.0.11:2380")) {
			command = append(command, "--"+name+"="+value)
		}
		if found := etcd.Tuning(command, []string{"PATH=/bin"}); len(found) > 0 {
			t.Errorf("an ordinary member of %s has %v", version, found)
		}
		command = append(command, "--quota-backend-bytes", "8589934592", "--enable-pprof", "--wal-dir=/log",
			"--listen-metrics-urls=http://127.0.0.1:2381,http://10.0.0.11:2381", "--snapshot-count=500")
		want := map[string]string{"quota-backend-bytes": "8589934592", "enable-pprof": "true", "snapshot-count": "500", "election-timeout": "5000"}
		found := etcd.Tuning(command, []string{"ETCD_ELECTION_TIMEOUT=5000", "ETCD_ENABLE_V2=true", "ETCDCTL_API=3"})
		if diff := cmp.Diff(want, found); diff != "" {
			t.Errorf("%s (-want +got):\n%s", version, diff)
		}
	}
}
