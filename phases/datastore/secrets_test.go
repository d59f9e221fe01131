package datastore

import (
	"errors"
	"testing"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
)

func TestFileEncodings(t *testing.T) {
	task, h, _ := plane(t, postgres)
	write := func(file, text string) { check(t, h.WriteFile(t.Context(), file, []byte(text), 0o600)) }
	for _, text := range []string{"pw\r\n", "\xff\xfep\x00w\x00", "\ufeffpw\n"} {
		write(passwordFile, text)
		if got, err := task.password(t.Context()); got != "pw" || err != nil {
			t.Errorf("%q is read as %q, %v", text, got, err)
		}
	}
	write(nodefiles.KineSettings, "postgres://hactl:%EF%BB%BFpw@db")
	write("/etc/kubernetes/manifests/kube-apiserver.yaml", "")
	if got, err := task.password(t.Context()); got != "\ufeffpw" || err != nil {
		t.Errorf("the password in use becomes %q, %v", got, err)
	}

	write(passwordFile, "pw \n")
	write(postgres.CAFile, "\ufeff"+certificate)
	var blanks faults.WarningError
	var encoding textfile.EncodingError
	if err := task.preflight(t.Context()); !errors.As(err, &blanks) || !errors.As(err, &encoding) {
		t.Errorf("preflight: %v, want a warning about the password and the CA refused", err)
	}
}
