package kubelet

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/internal/machine/replace"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
)

const flagsVariable = "KUBELET_KUBEADM_ARGS"

// FlagChange changes some of the flags in kubeadm-flags.env, and leaves the others alone.
type FlagChange struct {
	*Task
	// Wanted have the form --NAME=VALUE. Owned are the names that an earlier change has set.
	Wanted, Owned []string
	// Address is the value of --node-ip once that is no longer wanted.
	Address string
}

// FlagName returns the NAME of --NAME=VALUE.
func FlagName(flag string) string {
	name, _, _ := strings.Cut(strings.TrimLeft(flag, "-"), "=")
	return name
}

// ParseFlags returns the flags in the content of kubeadm-flags.env, each as --NAME=VALUE or --NAME.
func ParseFlags(file string) (flags []string) {
	var value string
	for line := range strings.Lines(file) {
		if rest, found := strings.CutPrefix(strings.TrimSpace(line), flagsVariable+"="); found {
			value = rest
		}
	}
	text, err := strconv.Unquote(strings.NewReplacer(`\\`, `\\`, `\$`, "$", "\\`", "`").Replace(value))
	if err != nil {
		text = strings.Trim(value, `"'`)
	}
	for word := range strings.FieldsSeq(text) {
		switch last := len(flags) - 1; {
		case last < 0 || strings.HasPrefix(word, "-"):
			flags = append(flags, word)
		case strings.Contains(flags[last], "="):
			flags[last] += " " + word
		default:
			flags[last] += "=" + word
		}
	}
	return flags
}

func named(flags []string, name string) []string {
	return slices.DeleteFunc(slices.Clone(flags), func(f string) bool { return FlagName(f) != name })
}

func (c *FlagChange) wanted(name string) (flags []string) {
	for _, f := range named(c.Wanted, name) {
		flags = append(flags, strings.Join(strings.Fields(f), " "))
	}
	if name == "node-ip" && flags == nil && c.Address != "" {
		return []string{"--node-ip=" + c.Address}
	}
	return flags
}

// Compare returns the names of the flags to change. Edited are those that stay different, because
// the node has joined with the wanted value, and someone has changed that since.
func (c *FlagChange) Compare(ctx context.Context) (due, edited []string, err error) {
	file, err := c.working(ctx)
	if err != nil {
		return nil, nil, err
	}
	journal, err := nodefiles.ReadJournal(ctx, c.Host)
	if err != nil {
		return nil, nil, err
	}
	names := slices.Clone(c.Owned)
	for _, f := range c.Wanted {
		names = append(names, FlagName(f))
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		switch have, want := named(ParseFlags(string(file)), name), c.wanted(name); {
		case slices.Equal(have, want), slices.Equal(have, slices.Sorted(slices.Values(want))): // as older versions write them
		case journal != nil && !slices.Contains(c.Owned, name) && slices.Equal(named(ParseFlags(journal.KubeletFlags), name), want):
			edited = append(edited, name)
		default:
			due = append(due, name)
		}
	}
	return due, edited, nil
}

// working returns the last content of the file with which the kubelet is known to work.
func (c *FlagChange) working(ctx context.Context) ([]byte, error) {
	return replace.Working(ctx, c.Host, state.KubeletChange, kubeletconf.FlagsFile)
}

// Interrupted reports whether a change has begun and not ended.
func (c *FlagChange) Interrupted(ctx context.Context) bool {
	return nodefiles.Any(ctx, c.Host, state.CopyPath(state.KubeletChange, kubeletconf.FlagsFile))
}

func (c *FlagChange) edit(file string, names []string) string {
	flags := slices.DeleteFunc(ParseFlags(file), func(f string) bool { return slices.Contains(names, FlagName(f)) })
	for _, name := range names {
		flags = append(flags, c.wanted(name)...)
	}
	var others string
	for line := range strings.Lines(file) {
		if !strings.HasPrefix(strings.TrimSpace(line), flagsVariable+"=") {
			others += strings.TrimSuffix(line, "\n") + "\n"
		}
	}
	return others + variable(flagsVariable, strings.Join(flags, " "))
}

// Apply changes the flags and restarts the kubelet. If that does not become healthy, the previous
// flags come back.
func (c *FlagChange) Apply(ctx context.Context) error {
	due, _, err := c.Compare(ctx)
	if err != nil {
		return err
	}
	before, err := c.working(ctx)
	if err != nil {
		return err
	}
	restartWith := func(ctx context.Context, files []host.Content) error {
		if err := c.put(ctx, files[0], 0o600); err != nil {
			return fmt.Errorf("write the kubelet's flags: %w", err)
		}
		return c.Restart(ctx)
	}
	return replace.Run(ctx, c.Host, replace.Change{
		Op: state.KubeletChange, Files: []host.Content{{Path: kubeletconf.FlagsFile, Data: []byte(c.edit(string(before), due))}},
		Use: func(ctx context.Context, files []host.Content) error {
			if err := restartWith(ctx, files); err != nil {
				return err
			}
			return c.record(ctx, string(files[0].Data), due)
		},
		UseAgain: restartWith, Back: "the kubelet's previous flags are back, and work",
	})
}

// record changes the journal like the file, so that hactl diff does not take this for a manual change.
func (c *FlagChange) record(ctx context.Context, file string, names []string) error {
	journal, err := nodefiles.ReadJournal(ctx, c.Host)
	if err != nil || journal == nil {
		return err
	}
	if journal.KubeletFlags != "" {
		for _, name := range c.Owned { // an interrupted run may have changed them, too long ago for its copy to show it
			isRecorded := slices.Equal(named(ParseFlags(journal.KubeletFlags), name), named(ParseFlags(file), name))
			if !isRecorded && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
		journal.KubeletFlags = c.edit(journal.KubeletFlags, names)
	}
	if adopted, is := journal.Adopted[kubeletconf.FlagsFile]; is {
		journal.Adopted[kubeletconf.FlagsFile] = c.edit(adopted, names)
	}
	return nodefiles.WriteJournal(ctx, c.Host, *journal)
}
