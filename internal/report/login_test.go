package report

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/port/host"
)

func TestLoginsAreHidden(t *testing.T) {
	for in, want := range map[string]string{
		"- name: HTTPS_PROXY\n  value: http://me:p@s/s@proxy:3128": "- name: HTTPS_PROXY\n  value: http://[redacted]@proxy:3128",
		"- name: http_proxy\n  value: me:pass@proxy:3128":          "- name: http_proxy\n  value: [redacted]@proxy:3128",
		`HTTPS_PROXY="me:pass@proxy"`:                              `HTTPS_PROXY="[redacted]@proxy"`,
		"proxy-url: socks5://token@proxy":                          "proxy-url: socks5://[redacted]@proxy",
		"https://registry:5000/etcd@sha256:00":                     "https://registry:5000/etcd@sha256:00",
	} {
		file := shower{}.machine(host.Change{Kind: host.FileWritten, New: []byte(in)})
		command := shower{}.machine(host.Change{Kind: host.CommandRun, Argv: []string{in}})
		if file.Content != want || command.Target != want {
			t.Errorf("shown as %q and %q, want %q", file.Content, command.Target, want)
		}
	}
}

func TestKeyInUTF16IsHidden(t *testing.T) {
	const key = "-----BEGIN PRIVATE KEY-----\r\nAAAA\r\n-----END PRIVATE KEY-----"
	wide := "\xff\xfe" + strings.Join(strings.Split(key, ""), "\x00") + "\x00"
	if got := (shower{}).text([]byte(wide)); got != "[private key]" {
		t.Errorf("shown as %q", got)
	}
}
