package readdress

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
)

// changeFile exists while a change is unfinished. A reset empties its directory.
const changeFile = state.AddressFile

// Change is a change of address. It is stored, because the edited files no longer tell it.
type Change struct {
	// Old has several addresses if the machine moved again before the change was finished.
	Old []netip.Addr `json:"old"`
	New netip.Addr   `json:"new"`
	// Moves are those of the whole cluster, if several addresses change together. New is then this
	// machine's address, and Old is empty unless that has changed.
	Moves []nodeinfo.Move `json:"moves,omitempty"`
	// Bridged says that members may still dial each other's old addresses.
	Bridged bool `json:"bridged,omitempty"`
	// ControlPlane says that this node's own control plane has moved.
	ControlPlane bool     `json:"controlPlane,omitempty"`
	Backup       string   `json:"backup"`
	Files        []string `json:"files"`
	ConfigMaps   []string `json:"configMaps,omitempty"`
	// Restarted keeps a repeated run from stopping a control plane that works again.
	Restarted bool `json:"restarted,omitempty"`
}

// Unfinished returns the change of an interrupted run. Its New is zero if there is none.
func Unfinished(ctx context.Context, files host.Files) (c Change, err error) {
	data, err := nodefiles.ReadIfExists(ctx, files, changeFile)
	if err != nil || data == nil {
		return c, err
	}
	if err := yaml.Unmarshal(data, &c); err != nil || len(c.Old)+len(c.Moves) == 0 || !c.New.IsValid() {
		return Change{}, faults.CodeFailed.Fault(changeFile+" is damaged", err).With(
			faults.Here.Run("move it aside", "hactl node repair").Then("then name the old address with --from"))
	}
	return c, nil
}

func (t *Task) save(ctx context.Context) error {
	data, err := yaml.Marshal(t.Change)
	if err != nil {
		return fmt.Errorf("encode %s: %w", changeFile, err)
	}
	return t.Host.WriteFile(ctx, changeFile, data, 0o600)
}

var (
	wordIPv4 = regexp.MustCompile(`[\w.-]+`)
	wordIPv6 = regexp.MustCompile(`[\w.:-]+`)
	// namePrefix matches what precedes an address that is part of an image's name or of a path.
	// The image and the file keep their names.
	namePrefix = regexp.MustCompile(`(image(Repository)?["']?[:=] *["']?\[?|[^/]/)$`)
)

// replace returns text with the new address wherever an old one is a word of its own.
func (c Change) replace(text string) string {
	words := wordIPv4
	if c.New.Is6() {
		words = wordIPv6
	}
	var out strings.Builder
	copied := 0
	for _, at := range words.FindAllStringIndex(text, -1) {
		address, err := netip.ParseAddr(text[at[0]:at[1]])
		if err == nil && c.Successor(address) != address && !namePrefix.MatchString(text[max(0, at[0]-64):at[0]]) {
			out.WriteString(text[copied:at[0]] + c.Successor(address).String())
			copied = at[1]
		}
	}
	return out.String() + text[copied:]
}

// Successor returns the address that takes the place of one, or else that one.
func (c Change) Successor(address netip.Addr) netip.Addr {
	if slices.Contains(c.Old, address) {
		return c.New
	}
	return nodeinfo.Successor(c.Moves, address)
}

// outdates reports whether text names an old address.
func (c Change) outdates(text string) bool { return c.replace(text) != text }
