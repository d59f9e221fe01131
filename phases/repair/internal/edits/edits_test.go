package edits

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestTheFirstReversalTakesBackOnlyTheMistake(t *testing.T) {
	const head = "kind: Pod\ncommand:\n- server\n"
	for name, c := range map[string]struct{ old, now, hint, want string }{
		"BesideAnEdit": {head + "- --port=1\n", head + "- --audit=on\n- --prot=1\n", "unknown flag: --prot", head + "- --audit=on\n- --port=1\n"},
		"TwoNewLines":  {head, head + "- --good=1\n- --bad=1\n", "unknown flag: --bad", head + "- --good=1\n"},
		"OneVariable":  {`ARGS="--ip=1"`, `ARGS="--ip=1 --pods=9 --oops"`, "unknown flag: --oops", `ARGS="--ip=1 --pods=9"`},
		"NewComment":   {head + "a: 1\n", "# mine\n" + head + " a: 1\n", "", "# mine\n" + head + "a: 1\n"},
		"Replaced":     {"version = 3\nsystemd = true\n", "disabled = ['cri']\n", "cri", "version = 3\nsystemd = true\n"},
		"CutOff":       {head + "a: 1\nb: 2\n", head, "", head + "a: 1\nb: 2\n"},
	} {
		got := Reversals(c.old, c.now, c.hint)
		if got[0] != c.want || got[len(got)-1] != c.old {
			t.Errorf("%s: got %q, want first %q", name, got, c.want)
		}
	}
}

func TestLost(t *testing.T) {
	const next = "a: 1\n- --port=6443\n"
	for now, want := range map[string][]string{
		"":                      nil,
		"\ta: 1\r\n# note\n":    nil,
		"a: 1\n- --po":          nil,
		"a: 1\n- --port=64\n":   {"- --port=64"},
		"\t- --encrypt=/k\n[\n": {"- --encrypt=/k", "["},
	} {
		got := Lost(now, next)
		if !slices.Equal(got, want) {
			t.Errorf("%q loses %q, want %q", now, got, want)
		}
	}
}

func TestSecretsAreNeitherKeptNorShown(t *testing.T) {
	for _, text := range []string{
		`  password = "hunter2"`, `auth = 'hunter2'`, "  auth_pass hunter2", "stats auth admin:hunter2", "# password = hunter2",
		`Environment="HTTPS_PROXY=http://me:hunter2@proxy:3128"`, `DSN="me:hunter2@tcp(db)/k"`, "- --oidc-client-secret=hunter2",
		"- name: AWS_SECRET_ACCESS_KEY\n  value: hunter2", `Authorization = ["Bearer hunter2"]`,
		"-----BEGIN PRIVATE KEY-----\nhunter2\n-----END PRIVATE KEY-----",
	} {
		masked := Mask(text)
		back, whole := Unmask(masked, text)
		_, invented := Unmask(masked, "")
		if strings.Contains(masked, "hunter2") || back != text || !whole || invented {
			t.Errorf("%q becomes %q, and then %q", text, masked, back)
		}
	}
	shown := fmt.Sprint(Between(Mask("password = hunter2\n"), Mask("apssword = hunter2\n")), Between("", "\x1b[2J\n"))
	if strings.Contains(shown, "hunter2") || strings.Contains(shown, "\x1b") {
		t.Errorf("shown: %q", shown)
	}
	const plain = "- --enable-bootstrap-token-auth=true\n- --tls-private-key-file=/a.key\nimage: etcd:3@sha256:ab\n"
	if Mask(plain) != plain {
		t.Errorf("got %q", Mask(plain))
	}
}

func FuzzReversals(f *testing.F) {
	f.Add("a: 1\nA=\"--b --c\"\nd\n", "a: 2\ne\nA=\"--c\"\n")
	f.Fuzz(func(t *testing.T, old, now string) {
		text := now
		for _, e := range slices.Backward(Between(old, now)) {
			text = text[:e.offset] + e.Old + text[e.offset+len(e.New):]
		}
		if text != old {
			t.Errorf("all edits taken back give %q", text)
		}
	})
}
