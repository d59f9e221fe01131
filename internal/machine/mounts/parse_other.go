//go:build !linux

package mounts

// Parse returns nothing: only Linux has such files, and the library for them.
func Parse(string) []Mount { return nil }
