package profile

import (
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
)

func value(c *config.Component, name string) string {
	a, _ := config.LastArg(c.ExtraArgs, name)
	return a.Value
}

// overrides reports whether a component has another value for an argument, even an empty one.
func overrides(c *config.Component, a config.Arg) bool {
	own, given := config.LastArg(c.ExtraArgs, a.Name)
	return given && own.Value != a.Value
}

// addArgs adds the arguments for which a component has no value.
func addArgs(c *config.Component, args ...config.Arg) {
	for _, a := range args {
		if _, given := config.LastArg(c.ExtraArgs, a.Name); !given {
			c.ExtraArgs = append(slices.Clip(c.ExtraArgs), a)
		}
	}
}

func removeArgs(c *config.Component, args ...config.Arg) { c.ExtraArgs = without(c.ExtraArgs, args...) }

func without[T comparable](list []T, unwanted ...T) []T {
	return slices.DeleteFunc(slices.Clone(list), func(item T) bool { return slices.Contains(unwanted, item) })
}

// keepOrder spares a component the restart for arguments that differ only in their order.
func keepOrder(next *config.Component, now config.Component) {
	sorted := func(args []config.Arg) []config.Arg {
		return slices.SortedStableFunc(slices.Values(args), func(a, b config.Arg) int { return strings.Compare(a.Name, b.Name) })
	}
	if slices.Equal(sorted(next.ExtraArgs), sorted(now.ExtraArgs)) {
		next.ExtraArgs = now.ExtraArgs
	}
}
