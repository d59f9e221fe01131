package linux

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/port/host"
)

// managers returns all records. Of several on one machine, hactl prefers the earlier.
func managers() []PackageManager { return []PackageManager{dnf(), yum(), apt()} }

// databases returns those that the managers use, in the order in which IsAsShipped asks them.
func databases() []database { return []database{dpkg{}, rpm{}} }

// unknownManager is the record of a machine that has none of the managers. It installs nothing, and
// knows no names of packages. rpm may still answer, because other managers use it too.
func unknownManager() PackageManager { return PackageManager{database: rpm{}} }

// PackageManager is all that hactl knows about one package manager. An empty field is a feature that
// the manager lacks or does not need.
type PackageManager struct {
	// Name is its program.
	Name string
	// distributionFile exists only on distributions that have this manager as their own.
	distributionFile string
	database         database

	// packages has what to install for each program that hactl needs.
	packages map[string][]string
	// preferred has the packages that take the place of others where the repositories have them.
	preferred map[string]string
	// Search has the manager's arguments before the name of a package. It prints nothing if no repository has that.
	Search []string
	// CAPackage brings CAFile, the certificates of public authorities, where a minimal system lacks it.
	CAPackage, CAFile string
	// SELinuxPackage has the policy for containers. SELinuxQuery succeeds if it is installed.
	SELinuxPackage string
	SELinuxQuery   []string
	ExtraModules   ExtraModules

	// Install is the command before the names of packages. Refresh fetches the lists of packages
	// for it, and Resume finishes an installation that was interrupted.
	Install, Refresh, Resume []string
	// Locked has what these commands print when they give up because another installation is running.
	Locked []string

	reboot rebootSigns
	advice *advice
}

// ExtraModules describes the packages with the modules that a minimal kernel lacks.
type ExtraModules struct {
	// Prefix and a kernel's release are the name of its package.
	Prefix string
	// NewKernel is the command line with which a user boots a kernel that the repositories have.
	NewKernel string
}

// rebootSigns are how a manager says that an update needs a reboot.
type rebootSigns struct {
	// file exists in that case.
	file string
	// queries are alternatives. The first one that answers prints yes in that case.
	queries [][]string
	yes     string
}

// database is where a manager records what it has installed. A query that fails counts as "no".
type database interface {
	// absent returns the named packages that are not installed.
	absent(ctx context.Context, m host.Machine, names []string) []string
	// owns reports whether a package has brought the file.
	owns(ctx context.Context, m host.Machine, file string) bool
	// search returns the command with which a user finds a file's package, without the file.
	search() string
	// isAsShipped reports whether nobody has edited the file, and whether the database knows its package.
	isAsShipped(ctx context.Context, m host.Machine, f ConfigFile) (asShipped, known bool)
}

// FindPackageManager returns the machine's package manager, which may be an unknown one. On a
// distribution that has its own, no other counts.
func FindPackageManager(ctx context.Context, files host.Reader, hasProgram func(name string) bool) PackageManager {
	for _, p := range possibleManagers(ctx, files) {
		if hasProgram(p.Name) {
			return p
		}
	}
	return unknownManager()
}

// possibleManagers returns the distribution's own manager, or all if it has none.
func possibleManagers(ctx context.Context, files host.Reader) []PackageManager {
	for _, p := range managers() {
		if p.distributionFile != "" && exists(ctx, files, p.distributionFile) {
			return []PackageManager{p}
		}
	}
	return managers()
}

// HowToFindPackage returns the command with which a user finds the package of a file on this machine.
func HowToFindPackage(ctx context.Context, files host.Reader, file string) string {
	return possibleManagers(ctx, files)[0].database.search() + " " + file
}

// Known reports whether hactl can install packages with the manager.
func (p PackageManager) Known() bool { return p.Name != "" }

// Packages returns what to install for the programs. A program stands for itself if the record does
// not name its package.
func (p PackageManager) Packages(programs ...string) (names []string) {
	for _, program := range programs {
		packages, listed := p.packages[program]
		if !listed {
			packages = []string{program}
		}
		names = append(names, packages...)
	}
	return names
}

// Choose returns what to ask the repositories for, in order to get some packages.
func (p PackageManager) Choose(ctx context.Context, m host.Machine, names []string) []string {
	chosen := slices.Clone(names)
	for i, name := range names {
		preferred, has := p.preferred[name]
		if !has {
			continue
		}
		offered, err := m.Probe(ctx, slices.Concat([]string{p.Name}, p.Search, []string{preferred})...)
		if err == nil && strings.TrimSpace(string(offered)) != "" {
			chosen[i] = preferred
		}
	}
	return chosen
}

// Absent returns the named packages that are not known to be installed.
func (p PackageManager) Absent(ctx context.Context, m host.Machine, names []string) []string {
	if len(names) == 0 {
		return nil
	}
	return p.database.absent(ctx, m, names)
}

// Owns reports whether a package is known to have brought the file.
func (p PackageManager) Owns(ctx context.Context, m host.Machine, file string) bool {
	return p.database.owns(ctx, m, file)
}

// IsLocked reports whether a command has failed only because another installation is running.
func (p PackageManager) IsLocked(stderr string) bool {
	return slices.ContainsFunc(p.Locked, func(text string) bool { return strings.Contains(stderr, text) })
}

// ConfigFile is the configuration of a program, with its present content.
type ConfigFile struct {
	Program, Path string
	Data          []byte
}

// IsAsShipped reports whether a file is known to be as its package has brought it. It asks each
// database, whichever manager the machine has.
func IsAsShipped(ctx context.Context, m host.Machine, f ConfigFile) bool {
	for _, d := range databases() {
		if asShipped, known := d.isAsShipped(ctx, m, f); known {
			return asShipped
		}
	}
	return false
}

// UpdatesNeedReboot reports whether any package manager asks for a reboot. limit is the longest wait
// for one query.
func UpdatesNeedReboot(ctx context.Context, m host.Machine, limit time.Duration) bool {
	hasFile := func(p PackageManager) bool { return p.reboot.file != "" && exists(ctx, m, p.reboot.file) }
	saysYes := func(p PackageManager) bool { return p.reboot.ask(ctx, m, limit) }
	return slices.ContainsFunc(managers(), hasFile) || slices.ContainsFunc(managers(), saysYes)
}

// ask reads the answer, because an exit code does not tell "yes" from a failure.
func (r rebootSigns) ask(ctx context.Context, m host.Machine, limit time.Duration) bool {
	for _, query := range r.queries {
		limited, cancel := context.WithTimeout(ctx, limit)
		out, err := m.Probe(limited, query...)
		cancel()
		answer := strings.TrimSpace(string(out))
		if err == nil || answer != "" {
			return strings.Contains(answer, r.yes)
		}
	}
	return false
}
