package ssh

import (
	"errors"
	"io"
	"os/exec"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/hactl/hactl/app/cluster/remote"
)

// awkward are words that a shell must pass on as they are.
var awkward = []string{"", "a b", "it's", `"`, `\`, "$HOME", "`id`", "a;b", "*", "~", "!1", "a\nb", "=ls", "#", "ü"}

func TestScriptKeepsWordsAndDropsGreetings(t *testing.T) {
	printed, err := exec.Command("sh", "-c", "printf Welcome; "+script(remote.Command{Argv: append([]string{"printf", "%s|"}, awkward...)})).Output()
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	_, err = io.Copy(&afterMarker{to: &out}, iotest.OneByteReader(strings.NewReader(string(printed))))
	if want := strings.Join(awkward, "|") + "|"; err != nil || out.String() != want {
		t.Errorf("got %q, %v; want %q", &out, err, want)
	}
}

func TestConnectTimeoutGrowsWithJumpHosts(t *testing.T) {
	for settings, want := range map[string]time.Duration{
		"": 10 * time.Second,
		"proxyusefdpass no\nconnecttimeout none\n":         10 * time.Second,
		"connecttimeout none\nproxycommand nc %h %p\n":     20 * time.Second,
		"connecttimeout none\nproxyjump root@a,[::1]:22\n": 30 * time.Second,
		"connecttimeout 7\nproxyjump a\n":                  7 * time.Second,
	} {
		if got := timeoutFor(settings); got != want {
			t.Errorf("%q: %s, want %s", settings, got, want)
		}
	}
}

// Only silence lets a run go on without the host.
func TestOnlyNetworkErrorsAreSilence(t *testing.T) {
	const closed = "\nkex_exchange_identification: Connection closed by remote host"
	for stderr, silent := range map[string]bool{
		"ssh: connect to host 10.0.0.11 port 22: No route to host":          true,
		"channel 0: open failed: connect failed: No route to host" + closed: true,
		"admin@jump: Permission denied (publickey)." + closed:               false,
		"Host key verification failed." + closed:                            false,
		"config: line 1: Bad configuration option: hots":                    false,
	} {
		if err := (attempt{destination: "host"}).loginError("", stderr); errors.Is(err, remote.ErrSilent) != silent {
			t.Errorf("%q: %v", stderr, err)
		}
	}
}
