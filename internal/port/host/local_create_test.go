package host

import (
	"errors"
	"io"
	"testing"
	"time"
)

func TestCreateDoesNotWaitForOtherFiles(t *testing.T) {
	l := NewLocal(t.TempDir())
	defer l.Close()
	err := l.Create(t.Context(), "/slow", 0o600, func(io.Writer) error {
		done := make(chan error, 1)
		go func() { done <- l.Create(t.Context(), "/other", 0o600, content(nil)) }()
		select {
		case err := <-done:
			return err
		case <-time.After(time.Minute):
			return errors.New("the second file waits for the first")
		}
	})
	if err != nil {
		t.Error(err)
	}
}
