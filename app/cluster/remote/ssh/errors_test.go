package ssh

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/remote"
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
			if text := err.Error() + strings.Join(failure.AsFault(err).Fixes.Texts(), "\n"); !strings.Contains(text, c.want) {
				t.Errorf("%q is missing: %s", c.want, text)
			}
			if errors.Is(err, remote.ErrCredentials) != c.credentials {
				t.Errorf("the credentials are at fault: %t", !c.credentials)
			}
		})
	}
}

func TestAJumpHostIsNamed(t *testing.T) {
	refused := attempt{}.loginError("", "ssh: connect to host 10.0.0.2 port 22: Connection refused\nkex_exchange_identification: Connection closed by remote host\n")
	for setting, want := range map[string]string{"bastion,second": "bastion", "admin@[10.0.0.2]:2222": "10.0.0.2", "[fd00::2]": "fd00::2"} {
		err := atJumpHost("user root\nproxyjump "+setting+"\n", refused)
		if jump, is := errors.AsType[*remote.JumpError](err); !is || jump.Host != want || !errors.Is(err, remote.ErrSilent) {
			t.Errorf("%s: got %#v", setting, err)
		}
	}
	behind := attempt{}.loginError("", "channel 0: open failed: connect failed: No route to host\n")
	if _, is := errors.AsType[*remote.JumpError](atJumpHost("proxyjump bastion\n", behind)); is {
		t.Error("a dead host behind it is blamed on the jump host")
	}
}

func TestAdviceFollowsTheSSHConfiguration(t *testing.T) {
	const (
		denied  = "Permission denied (publickey)."
		unknown = "No ED25519 host key is known for 192.0.2.11 and you have requested strict checking."
		changed = " has changed and you have requested strict checking."
		alias   = "hostname 192.0.2.11\nport 2222\nuserknownhostsfile /srv/hosts"
	)
	for reason, c := range map[string]struct{ destination, settings, stderr, want, unwanted string }{
		"an address may have an alias": {"admin@192.0.2.11", "", denied, "the host's field ssh, because hactl otherwise uses the address\nthen check", "known_hosts"},
		"it is an alias already":       {"box", alias, denied, "ssh-add\nthen check", "alias"},
		"an alias may have the key":    {"192.0.2.11", "", unknown, "field ssh", "UserKnownHostsFile"},
		"no key is remembered":         {"box", "userknownhostsfile /dev/null", unknown, "remove UserKnownHostsFile /dev/null", "add it to known_hosts"},
		"the key is not the alias's":   {"box", alias, "Host key for [192.0.2.11]:2222" + changed, "ssh-keygen -R '[192.0.2.11]:2222' -f /srv/hosts\nthen", "box"},
		"the host may have moved":      {"192.0.2.11", "", "Host key for 192.0.2.11" + changed, "if DHCP has moved it", "alias"},
		"the key is a jump host's":     {"box", alias, "Host key for jump" + changed, "ssh-keygen -R HOST", "192.0.2.11"},
	} {
		dir := t.TempDir()
		script := "#!/bin/sh\ncase \"$*\" in *' -G '*) echo '" + c.settings + "'; exit;; esac\necho '" + c.stderr + "' >&2; exit 255\n"
		if err := os.WriteFile(filepath.Join(dir, "ssh"), []byte(script), 0o755); err != nil {
			t.Fatal(err)
		}
		t.Setenv("PATH", dir)
		_, err := New(Options{}).Dial(t.Context(), c.destination)
		if fixes := strings.Join(failure.AsFault(err).Fixes.Texts(), "\n"); !strings.Contains(fixes, c.want) ||
			strings.Contains(fixes, c.unwanted) {
			t.Errorf("%s: %v\n%s", reason, err, fixes)
		}
	}
}
