//go:build !linux

// Command lab runs on Linux only.
package main

import (
	"fmt"
	"os"
)

func main() {
	fmt.Fprintln(os.Stderr, "lab: the lab needs root on Linux")
	os.Exit(2)
}
