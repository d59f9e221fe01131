package lbfiles

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/templates/form"
)

// State is the initial VRRP state of a host.
type State string

// The states. Exactly one host of a virtual address starts as MASTER.
const (
	Main   State = "MASTER"
	Backup State = "BACKUP"
)

// Keepalived holds the parameters of keepalived.conf. On all hosts of a virtual
// address they are the same, except State, Priority, Source and Peers.
type Keepalived struct {
	// Process is the load balancer's program ("haproxy"), Port where it listens.
	Process   string
	Port      uint16
	Interface string
	State     State
	Priority  int          // 1 to 254, different on each host
	RouterID  int          // 1 to 255, the same on all hosts, not used by another group in the network
	Address   netip.Prefix // the virtual address; the file omits its network
	// Source and Peers, if set, are the addresses of this host and of the others:
	// VRRP messages are sent to them only, for networks without multicast.
	Source netip.Addr
	Peers  []netip.Addr
	// OfNode says that the file is part of a control plane.
	OfNode bool
	// Penalty is subtracted from the priority while no API server is reachable from
	// this host, so that hosts that reach one take precedence. Zero means a penalty
	// for the priorities of Priority; use Lowest for any priorities.
	Penalty int
}

// The priorities of the first and of the last host.
const (
	highest = 200
	lowest  = 100
)

// Priority returns the priority of a host by its place among all hosts, from 0:
// 200 for the first, 100 for the last, and evenly spaced between them.
func Priority(place, hosts int) int {
	if hosts < 2 {
		return highest
	}
	return highest - place*(highest-lowest)/(hosts-1)
}

// Render returns the file. It returns an error for parameters that Keepalived would
// refuse or would not read as one word.
func (k Keepalived) Render() ([]byte, error) {
	if err := errors.Join(
		within("the priority", k.Priority, 254), within("the router ID", k.RouterID, 255)); err != nil {
		return nil, err
	}
	if !k.Address.IsValid() || k.Interface == "" {
		return nil, errors.New("a virtual address needs its network and its interface")
	}
	if !config.InterfaceName.MatchString(k.Interface) {
		return nil, fmt.Errorf("%q is not the name of a network interface", k.Interface)
	}
	if k.State != Main && k.State != Backup || !serverName.MatchString(k.Process) {
		return nil, fmt.Errorf("%q is not %s or %s, or %q is not the name of a program", k.State, Main, Backup, k.Process)
	}
	for _, a := range append(slices.Clone(k.Peers), k.Source) {
		if a.Zone() != "" {
			return nil, fmt.Errorf("the balancer %q is not an address without a zone", a)
		}
	}
	values := form.Values{
		"OfNode": "", "Process": k.Process, "Probe": k.probe(), "Weight": strconv.Itoa(k.Weight()),
		"Interface": k.Interface, "State": string(k.State), "Priority": strconv.Itoa(k.Priority),
		"RouterID": strconv.Itoa(k.RouterID), "Unicast": k.unicast(), "Address": k.alone().String(),
	}
	if k.OfNode {
		values["OfNode"] = ofNode
	}
	return signed("keepalived.conf", values)
}

// alone returns the virtual address as a /32 or /128. With a network, the holder could send from the
// address, and etcd refuses a peer whose certificate lacks the address that it sends from. Keepalived
// also keeps only a /128 from being chosen as a source (keepalived.conf(5), preferred_lft).
func (k Keepalived) alone() netip.Prefix {
	return netip.PrefixFrom(k.Address.Addr(), k.Address.Addr().BitLen())
}

// addressBlock is the block of keepalived.conf with the virtual address.
var addressBlock = regexp.MustCompile(`virtual_ipaddress \{\s*(\S+)`)

// hasNetwork reports whether a file gives the virtual address a network.
func hasNetwork(file []byte) bool {
	block := addressBlock.FindSubmatch(file)
	if block == nil {
		return false
	}
	address, err := netip.ParsePrefix(string(block[1]))
	return err == nil && !address.IsSingleIP()
}

// unicast returns the block for unicast, "" without peers.
func (k Keepalived) unicast() string {
	if len(k.Peers) == 0 {
		return ""
	}
	var b strings.Builder
	fmt.Fprintf(&b, "unicast_src_ip %s\nunicast_peer {\n", k.Source)
	for _, p := range k.Peers {
		fmt.Fprintf(&b, "    %s\n", p)
	}
	return b.String() + "}"
}

// peerBlock is the block of keepalived.conf with the peers.
var peerBlock = regexp.MustCompile(`unicast_peer \{([^}]*)\}`)

// Peers returns the peers in a file that Render wrote.
func Peers(file []byte) []netip.Addr {
	var list []netip.Addr
	if block := peerBlock.FindSubmatch(file); block != nil {
		for _, word := range strings.Fields(string(block[1])) {
			if a, err := netip.ParseAddr(word); err == nil {
				list = append(list, a)
			}
		}
	}
	return list
}

func within(what string, n, most int) error {
	if n < 1 || n > most {
		return fmt.Errorf("%s is %d, not 1 to %d", what, n, most)
	}
	return nil
}

// Lowest is a Penalty that reduces every priority to at most 1.
const Lowest = 253

// Weight returns the penalty, which is larger than the difference between any two
// priorities.
func (k Keepalived) Weight() int {
	if k.Penalty != 0 {
		return k.Penalty
	}
	return highest - lowest + 20
}

// Ranks returns a different priority, 2 to 254, for each host by its address: lower
// addresses have higher priorities. In a network of up to 253 hosts it does not
// depend on the other hosts, so that hosts that join at the same time agree;
// otherwise, a host whose priority is taken gets the next one. Use it with Penalty
// Lowest.
func Ranks(hosts []netip.Addr) map[netip.Addr]int {
	const least, most = 2, 254
	ranks, taken := map[netip.Addr]int{}, map[int]bool{}
	for _, a := range slices.SortedFunc(slices.Values(hosts), netip.Addr.Compare) {
		if _, known := ranks[a]; known {
			continue
		}
		bytes := a.AsSlice()
		n := (int(bytes[len(bytes)-1]) + most - least) % (most - least + 1)
		for range most - least {
			if !taken[n] {
				break
			}
			n = (n + 1) % (most - least + 1)
		}
		ranks[a], taken[n] = most-n, true
	}
	return ranks
}

// probe returns the URL to check this host's load balancer.
func (k Keepalived) probe() string {
	host := "127.0.0.1"
	if k.Address.Addr().Is6() {
		host = "[::1]"
	}
	return fmt.Sprintf("https://%s:%d/readyz", host, k.Port)
}
