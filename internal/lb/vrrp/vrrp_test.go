package vrrp

import (
	"encoding/hex"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

func TestAddressesOfOneNetworkGetDifferentIDs(t *testing.T) {
	for _, network := range []string{"10.0.0.0", "10.0.1.0", "192.168.255.0", "fd00::", "2001:db8::ff00"} {
		owners := map[int]netip.Addr{}
		address := netip.MustParseAddr(network)
		for range 254 {
			address = address.Next()
			id := DeriveID(address)
			if id < 1 || id > 255 || id == 51 || owners[id].IsValid() {
				t.Fatalf("%s gets %d, as does %s", address, id, owners[id])
			}
			owners[id] = address
		}
	}
}

func TestComplete(t *testing.T) {
	address := netip.MustParseAddr("10.0.0.100")
	for reason, c := range map[string]struct {
		given   int
		present *config.LoadBalancer
		want    int
	}{
		"the user decides":         {7, &config.LoadBalancer{RouterID: 9}, 7},
		"a cluster keeps its ID":   {0, &config.LoadBalancer{RouterID: 9}, 9},
		"a new group gets its own": {0, nil, DeriveID(address)},
	} {
		given := &config.LoadBalancer{VirtualIP: address, RouterID: c.given}
		if got := Complete(given, c.present).RouterID; got != c.want || given.RouterID != c.given {
			t.Errorf("%s: got %d, want %d; the given ID is now %d", reason, got, c.want, given.RouterID)
		}
	}
}

func TestNewcomerJudgesAdvertisements(t *testing.T) {
	// The fields are version and type, ID, priority, count, interval, checksum and addresses.
	const (
		foreign   = "31 33 c8 01 0032 0000 0a000005"
		own       = "31 33 c8 01 0032 0000 0a000006"
		otherID   = "31 34 c8 01 0032 0000 0a000005"
		version2  = "21 33 64 02 0001 0000 0a000007 0a000008 0000000000000000"
		foreignV6 = "31 33 c8 01 0032 0000 fd000000000000000000000000000005"
	)
	for reason, c := range map[string]struct {
		address string
		packets []string
		named   string
	}{
		"silence":               {"10.0.0.6", nil, ""},
		"another group":         {"10.0.0.6", []string{otherID, foreign}, "10.0.0.21 advertises it for 10.0.0.5"},
		"another ID":            {"10.0.0.6", []string{otherID}, ""},
		"its group exists":      {"10.0.0.6", []string{foreign, own}, ""},
		"version 2":             {"10.0.0.6", []string{version2}, "10.0.0.7"},
		"IPv6":                  {"fd00::6", []string{foreignV6}, "fd00::5"},
		"packets that are none": {"10.0.0.6", []string{"", "3133", "31 33 c8 00 0032 0000", "31 33 c8 09 0032 0000 0a000005"}, ""},
	} {
		n := Newcomer{Group: Group{ID: 51, Address: netip.MustParseAddr(c.address)}}
		found := n.judge(replay(c.packets))
		if (found != nil) != (c.named != "") || found != nil && !strings.Contains(found.What+found.Why, c.named) {
			t.Errorf("%s: got %v, want %q", reason, found, c.named)
		}
	}
}

// replay returns a receiver of packets that are written in hexadecimal.
func replay(packets []string) receiver {
	return func() ([]byte, net.Addr, error) {
		if len(packets) == 0 {
			return nil, nil, io.EOF
		}
		packet, err := hex.DecodeString(strings.ReplaceAll(packets[0], " ", ""))
		packets = packets[1:]
		return packet, &net.IPAddr{IP: net.IPv4(10, 0, 0, 21)}, err
	}
}

func TestAMemberHearsARivalBesideItsOwnGroup(t *testing.T) {
	const (
		foreign = "31 33 c8 01 0032 0000 0a000005"
		own     = "31 33 c8 01 0032 0000 0a000006"
		otherID = "31 34 c8 01 0032 0000 0a000005"
	)
	group := Group{ID: 51, Address: netip.MustParseAddr("10.0.0.6")}
	if !group.hearsRival(replay([]string{own, foreign})) {
		t.Error("the other group is not found")
	}
	if group.hearsRival(replay([]string{own, otherID})) {
		t.Error("a group with another ID is a rival")
	}
}

const memberFile = "interface eth0\nvirtual_router_id 51\nvirtual_ipaddress {\n10.0.0.6/32\n}\n"

// member returns a machine with that keepalived.conf.
func member(t *testing.T, file string) *hosttest.Memory {
	m := hosttest.NewMemory()
	if err := m.WriteFile(t.Context(), ConfigFile, []byte(file), 0o644); err != nil {
		t.Fatal(err)
	}
	return m
}

func noAddresses() ([]netip.Prefix, error) { return nil, nil }

// Listening delays a status, and Keepalived 2.3.3 does not repeat a complaint.
func TestAMemberListensUnlessItsLogIsClean(t *testing.T) {
	const (
		clean      = "(haproxy-vip) Entering BACKUP STATE\n"
		complained = clean + "(haproxy-vip) ip address associated with VRID 51 not present in advert from 10.0.0.21: 10.0.0.6\n"
	)
	for reason, c := range map[string]struct {
		file, oldLog string
		listens      bool
	}{
		"no complaint":              {memberFile, clean, false},
		"an old complaint":          {memberFile, complained, true},
		"the log was rotated":       {memberFile, "", true},
		"multicast is not its work": {memberFile + "unicast_peer {\n}\n", complained, false},
	} {
		m := member(t, c.file)
		m.Handle("journalctl", func(argv []string) ([]byte, error) {
			if slices.Contains(argv, "--since") {
				return nil, nil
			}
			return []byte(c.oldLog), nil
		})
		listens := false
		own := func() ([]netip.Prefix, error) {
			listens = true
			return nil, nil
		}
		if found := HasRival(t.Context(), m, own, time.Now()); found || listens != c.listens {
			t.Errorf("%s: found: %t, listens: %t", reason, found, listens)
		}
	}
}

func TestComplains(t *testing.T) {
	for line, want := range map[string]bool{
		"(haproxy-vip) ip address associated with VRID 51 not present in MASTER advert: 10.0.0.5": true,
		"(haproxy-vip) wrong VRRP version from 10.0.0.21. Received 2 and expect 3":                true,
		"(haproxy-vip) wrong version. Received 2 and expect 3":                                    true,
		"(haproxy-vip) ip address associated with VRID 52 not present in MASTER advert: 10.0.0.5": false,
		"(VI_1) ip address associated with VRID 51 not present in MASTER advert: 10.0.0.9":        false,
		"(haproxy-vip) Entering MASTER STATE":                                                     false,
	} {
		m := member(t, memberFile)
		m.Handle("journalctl", func([]string) ([]byte, error) { return []byte("Started.\n" + line + "\n"), nil })
		if got := HasRival(t.Context(), m, noAddresses, time.Now()); got != want {
			t.Errorf("%s: got %v", line, got)
		}
	}
}

func TestOlderComplaintCountsUnlessTheFileIsNew(t *testing.T) {
	m := member(t, memberFile)
	m.Handle("journalctl", func(argv []string) ([]byte, error) { // the only complaint is a minute old
		window, err := time.ParseDuration(strings.TrimSuffix(argv[slices.Index(argv, "--since")+1], "in"))
		if window.Abs() < time.Minute {
			return nil, err
		}
		return []byte("(haproxy-vip) wrong version. Received 2 and expect 3\n"), nil
	})
	file, err := m.Stat(t.Context(), ConfigFile)
	if err != nil {
		t.Fatal(err)
	}
	for age, want := range map[time.Duration]bool{90 * time.Second: false, time.Hour: true} {
		if got := HasRival(t.Context(), m, noAddresses, file.Changed.Add(age)); got != want {
			t.Errorf("%s after the change: got %v", age, got)
		}
	}
}
