package ssh

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster/internal/failure"
	"github.com/hactl/hactl/app/cluster/internal/remote"
)

// The scripts print what OpenSSH 9.2 does. Only the one that holds the connection gets -M.
func TestErrorsNameTheirCause(t *testing.T) {
	const connects = `case "$*" in *" -M "*) echo ` + marker + `; exec cat;; esac; `
	for name, c := range map[string]struct {
		script, want string
		credentials  bool
	}{
		"ForcedCommand": {`echo 'Please login as the user "ubuntu" rather than the user "root".'; exit 142`, `the user "ubuntu"`, false},
		"Refused":       {`echo 'Permission denied (publickey).' >&2; exit 255`, "ssh -F config -l admin box true", true},
		"MaxSessions": {
			connects + `echo 'mux_client_request_session: session request failed: Session open refused by peer' >&2; exit 255`,
			"MaxSessions", false,
		},
		"WrongPassword": {connects + `echo 'Sorry, try again.' >&2; exit 1`, "check the password", true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.WriteFile(filepath.Join(dir, "ssh"), []byte("#!/bin/sh\n"+c.script+"\n"), 0o755); err != nil {
				t.Fatal(err)
			}
			t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
			_, err := New(Options{ConfigFile: "config", User: "admin", SudoPassword: "wrong"}).Dial(t.Context(), "box")
			if err == nil || errors.Is(err, remote.ErrSilent) || errors.Is(err, remote.ErrDisconnected) {
				t.Fatalf("the host has answered, but: %v", err)
			}
			if text := err.Error() + strings.Join(failure.AsFault(err).Fixes, "\n"); !strings.Contains(text, c.want) {
				t.Errorf("%q is missing: %s", c.want, text)
			}
			if errors.Is(err, remote.ErrCredentials) != c.credentials {
				t.Errorf("the credentials are at fault: %t", !c.credentials)
			}
		})
	}
}

func TestAJumpHostIsNamed(t *testing.T) {
	refused := loginError(nil, "", "ssh: connect to host 10.0.0.2 port 22: Connection refused\nkex_exchange_identification: Connection closed by remote host\n")
	for setting, want := range map[string]string{"bastion,second": "bastion", "admin@[10.0.0.2]:2222": "10.0.0.2", "[fd00::2]": "fd00::2"} {
		err := atJumpHost("user root\nproxyjump "+setting+"\n", refused)
		if jump, is := errors.AsType[*remote.JumpError](err); !is || jump.Host != want || !errors.Is(err, remote.ErrSilent) {
			t.Errorf("%s: got %#v", setting, err)
		}
	}
	behind := loginError(nil, "", "channel 0: open failed: connect failed: No route to host\n")
	if _, is := errors.AsType[*remote.JumpError](atJumpHost("proxyjump bastion\n", behind)); is {
		t.Error("a dead host behind it is blamed on the jump host")
	}
}
