package main

import (
	"os"
	"testing"
)

func TestFileIsFoundFromTheRoot(t *testing.T) {
	t.Chdir("../../../..")
	if _, err := os.Stat(file); err != nil {
		t.Error(err)
	}
}
