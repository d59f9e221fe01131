package cli

import (
	"io"
	"os"

	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/internal/faults"
)

// Credential is a Single whose value gives access to a cluster.
type Credential Single

// Document says that the value is for programs.
func (Credential) Document() {}

// Text writes the value.
func (c Credential) Text(w io.Writer) error { return Single(c).Text(w) }

// HasCredential says that the value must not go into a file that others can read.
func (Credential) HasCredential() bool { return true }

// protect makes the output private before a result with a credential goes there.
func (h *Program) protect(result render.Result) error {
	r, mayHaveOne := result.(interface{ HasCredential() bool })
	if h.Kubeadm || !mayHaveOne || !r.HasCredential() {
		return nil
	}
	if err := h.makeOutputPrivate(); err != nil {
		return faults.CodeUnsafe.Fault("the result has a credential and is not printed, because other users may read the output file", err,
			"what the command did is done; run it again into a file of your own, or into a pipe")
	}
	return nil
}

// makeOutputPrivate takes the rights of other users from a regular file that standard output goes to.
func (s Streams) makeOutputPrivate() error {
	file, isFile := s.Out.(*os.File)
	if !isFile {
		return nil
	}
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() || info.Mode().Perm()&0o077 == 0 {
		return err
	}
	return file.Chmod(info.Mode().Perm() &^ 0o077)
}
