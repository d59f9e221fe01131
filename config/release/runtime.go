package release

import "strings"

// LacksRuntimeConfig reports whether a container runtime, as a Node names it, lacks that method.
func LacksRuntimeConfig(runtime string) bool { return strings.HasPrefix(runtime, "containerd://1.") }
