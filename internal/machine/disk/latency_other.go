//go:build !linux

package disk

import (
	"errors"
	"os"
)

// unnamedFile is for Linux only.
func unnamedFile(string) (*os.File, error) { return nil, errors.ErrUnsupported }
