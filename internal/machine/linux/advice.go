package linux

import (
	"slices"
	"strings"
)

// advice is what messages tell a user of a manager. They name all managers that have advice, because
// they are often written far from the host.
type advice struct {
	// distributions names those that have the manager.
	distributions string
	// install and reinstall are the commands before the names of packages.
	install, reinstall string
	// kubelet returns the command that installs a version of kubelet and kubectl, such as 1.37.1. It
	// must also replace a newer or a held package, and leave the running kubelet alone.
	kubelet func(version string) string
}

// advise returns a text for each manager that has advice, in the order of their names.
func advise(text func(PackageManager) string) (texts []string) {
	list := managers()
	slices.SortFunc(list, func(a, b PackageManager) int { return strings.Compare(a.Name, b.Name) })
	for _, p := range list {
		if p.advice != nil {
			texts = append(texts, text(p))
		}
	}
	return texts
}

// ManagerNames returns the package managers that messages name.
func ManagerNames() []string {
	return advise(func(p PackageManager) string { return p.Name })
}

// HowToInstall says how to install the programs, in one line for each manager.
func HowToInstall(programs ...string) []string {
	return advise(func(p PackageManager) string {
		return p.advice.distributions + ": " + p.advice.install + " " + strings.Join(p.Packages(programs...), " ")
	})
}

// HowToInstallKubelet says how to install a version such as 1.37.1, in one line for each manager.
func HowToInstallKubelet(version string) []string {
	return advise(func(p PackageManager) string { return "with " + p.Name + ": " + p.advice.kubelet(version) })
}

// ReinstallCommands returns how each manager installs a package again, without the package's name.
func ReinstallCommands() []string {
	return advise(func(p PackageManager) string { return p.advice.reinstall })
}
