package page

import "testing"

func TestForTerminal(t *testing.T) {
	const markdown = "## Next\n\n- Read **the** [manual](README.md) with `hactl help`, now.\n\n```console\nlaptop# hactl cluster apply --config `cluster.yaml`\n```\n"
	const want = "Next\n----\n\n- Read the manual\n  (README.md) with\n  hactl help, now.\n\n    laptop# hactl cluster apply --config `cluster.yaml`\n"
	if got := ForTerminal(markdown, 20); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

func TestACommandInASentenceStaysOneLine(t *testing.T) {
	const want = "Then run\nhactl cluster apply --yes\nagain.\n"
	if got := ForTerminal("Then run `hactl cluster apply --yes` again.\n", 20); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}
