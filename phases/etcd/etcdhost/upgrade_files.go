package etcdhost

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/templates/patch"
	"github.com/hactl/hactl/templates/staticpod"
)

// previousName is that of the binary, or of the manifest, from before an upgrade. It exists until the
// member works with the new release.
const previousName = state.BeforeUpgradeName

func (u *Upgrade) previous() string {
	if u.Runtime == Systemd {
		return path.Join(path.Dir(u.OwnProgram), previousName)
	}
	return staticpod.Path(u.Manifests, previousName)
}

// current is the binary, or the manifest, of which previous is a copy.
func (u *Upgrade) current() string {
	if u.Runtime == Systemd {
		return u.Program
	}
	return u.file()
}

// versionIn returns the version of a binary or a manifest. It also reads a manifest's image and command line.
func (u *Upgrade) versionIn(ctx context.Context, file string) (string, error) {
	if u.Runtime == Systemd {
		return u.versionOf(ctx, file)
	}
	member, err := u.source().Read(ctx, u.Host, file)
	if err != nil {
		return "", err
	}
	u.Image = staticpod.Main(member.Pod).Image
	u.commandLine = member.Command
	return roster.Tag(u.Image), nil
}

// versions returns the version from before an interrupted upgrade, and the installed one. They are
// the same if none was interrupted. It also reads the command line.
func (u *Upgrade) versions(ctx context.Context) (before, installed string, err error) {
	if nodefiles.Any(ctx, u.Host, u.previous()) {
		if before, err = u.versionIn(ctx, u.previous()); err != nil {
			return "", "", err
		}
	}
	if installed, err = u.versionIn(ctx, u.current()); err != nil {
		return "", "", err
	}
	if release.Etcd(installed).Minor() == "" {
		return "", "", faults.CodePreflight.Fault(fmt.Sprintf("the version of this host's etcd is not known: %q", installed), nil, "name the image by its tag in "+u.file())
	}
	if u.Runtime == Systemd {
		var member etcdmember.Member
		member, err = u.readMember(ctx)
		u.commandLine = member.Command
	}
	if before == "" {
		before = installed
	}
	return before, installed, err
}

// command returns the member's command line for another version. What users have added stays.
func (u *Upgrade) command(from, to string) ([]string, error) {
	old, next := release.Etcd(from).Flags(), release.Etcd(to).Flags()
	words := slices.DeleteFunc(slices.Clone(u.commandLine), func(word string) bool {
		name := patch.FlagName(word)
		return next[name] == "" && word == "--"+name+"="+old[name]
	})
	for _, name := range slices.Sorted(maps.Keys(next)) {
		if membership.WordFlags(words)(name) == "" {
			words = append(words, "--"+name+"="+next[name])
		}
	}
	for _, word := range words {
		if strings.HasPrefix(word, "--experimental-") && !release.Etcd(to).HasExperimentalFlags() {
			return nil, faults.CodePreflight.Fault("etcd "+to+" would not start with "+textfile.Foreign(word), nil, "replace or remove it in "+u.file()+", "+sameAgain)
		}
	}
	return sortedByFlag(words), nil
}

// sortedByFlag orders a command line by the names of its flags, without changing what it means: a separate
// value stays behind its flag, and the values of a repeated flag keep their order.
func sortedByFlag(words []string) []string {
	groups := [][]string{nil} // the first has the program
	for _, word := range words {
		if strings.HasPrefix(word, "--") {
			groups = append(groups, nil)
		}
		last := len(groups) - 1
		groups[last] = append(groups[last], word)
	}
	slices.SortStableFunc(groups[1:], func(a, b []string) int {
		return strings.Compare(patch.FlagName(a[0]), patch.FlagName(b[0]))
	})
	return slices.Concat(groups...)
}

func (u *Upgrade) imageOf(tag string) string {
	name, _, _ := strings.Cut(u.Image, "@")
	if tag = strings.TrimPrefix(tag, "v"); strings.HasPrefix(roster.Tag(u.Image), "v") { // etcd's own images
		tag, _, _ = strings.Cut("v"+tag, "-")
	}
	return strings.TrimSuffix(name, roster.Tag(u.Image)) + tag
}

func (u *Upgrade) pull(ctx context.Context) error {
	image := u.imageOf(u.To)
	if there, err := u.Images.ImageExists(ctx, image); there || err != nil {
		return err
	}
	if err := u.Images.PullImage(ctx, image); err != nil {
		return faults.CodePreflight.Fault("cannot pull "+image, err, "check that the registry has this version, "+sameAgain)
	}
	return nil
}

func (u *Upgrade) read(ctx context.Context, file string) ([]byte, error) {
	f, err := u.Host.Open(ctx, file)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(f)
	return data, errors.Join(err, f.Close())
}

// copy never leaves the target missing or half written.
func (u *Upgrade) copy(ctx context.Context, from, to string) error {
	info, err := u.Host.Stat(ctx, from)
	if err != nil {
		return err
	}
	data, err := u.read(ctx, from)
	if err != nil {
		return err
	}
	return u.Host.WriteFile(ctx, to, data, info.Mode.Perm())
}

// install keeps the previous release, and puts the new binaries in its place. Each version starts
// with the flags of the one before, so the unit may follow later.
func (u *Upgrade) install(ctx context.Context) error {
	if u.resumes {
		return nil
	}
	if u.Runtime == StaticPod {
		return u.copy(ctx, u.file(), u.previous())
	}
	if err := u.copy(ctx, u.Program, u.previous()); err != nil {
		return err
	}
	dir, err := u.Host.Stat(ctx, u.staged)
	for _, name := range dir.Names {
		if err == nil {
			err = u.copy(ctx, path.Join(u.staged, name), path.Join(path.Dir(u.Program), name))
		}
	}
	return err
}

// start restarts the member with the flags and the image of a version, and waits until it runs that.
func (u *Upgrade) start(ctx context.Context, from, to string) error {
	command, err := u.command(from, to)
	if err == nil {
		err = u.write(ctx, command, to)
	}
	if err != nil {
		return err
	}
	u.commandLine = command
	stale := wait.Succeeds("the member runs etcd "+to, func(ctx context.Context) error { return u.runs(ctx, to) }, nil)
	if u.Runtime == StaticPod { // the old pod answers until the kubelet has stopped it
		if err := wait.For(ctx, u.Timeouts.ControlPlane, stale); err != nil {
			return err
		}
	}
	if err := waitHealthy(ctx, u.Task); err != nil {
		return err
	}
	return wait.For(ctx, wait.Busy, stale)
}

func (u *Upgrade) write(ctx context.Context, command []string, tag string) error {
	if u.Runtime == Systemd {
		unit, err := u.unitOf(command)
		if err == nil {
			err = units.Start(ctx, u.Host, etcdmember.UnitFile, unit)
		}
		return err
	}
	member, err := u.readMember(ctx)
	if err != nil {
		return err
	}
	container := staticpod.Main(member.Pod)
	container.Image = u.imageOf(tag)
	container.Command = command
	data, err := yaml.Marshal(member.Pod)
	if err != nil {
		return err
	}
	return u.Host.WriteFile(ctx, u.file(), data, 0o600)
}

func (u *Upgrade) goBack(ctx context.Context) error {
	if u.Runtime == Systemd {
		if err := u.copy(ctx, u.previous(), u.Program); err != nil {
			return err
		}
	}
	if err := u.start(ctx, u.To, u.From); err != nil {
		return err
	}
	return u.Host.Remove(ctx, u.previous())
}
