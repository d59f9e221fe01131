package plan

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// runtime stands for crictl and systemctl on a node with a static pod, a system pod and three applications.
const runtime = `#!/bin/sh
case "${0##*/} $*" in
"crictl pods "*) printf '%s\n' static dns old new slow ;;
"crictl inspectp "*static) echo "file static kube-system 0a1b" ;;
"crictl inspectp "*dns) echo "api dns kube-system uid-dns" ;;
"crictl inspectp "*) for id; do :; done; echo "api $id shop uid-$id" ;;
"crictl ps "*) for id; do :; done; echo "in-$id" ;;
"crictl inspect "*in-slow) echo 3600 ;;
"crictl inspect "*in-old) echo "<no value>" ;;
"crictl inspect "*) echo 30 ;;
"crictl --timeout "*) shift 2; echo "$*" >>"$LOG"; test "$*" != "$FAILS" ;;
*) echo "$*" >>"$LOG" ;;
esac
`

func TestScriptsOfARecovery(t *testing.T) {
	graceful := []string{"stop --timeout 30 in-new", "stop --timeout 60 in-old", "stop --timeout 60 in-slow"}
	renumbered := slices.Concat([]string{"stop kubelet"}, graceful,
		[]string{"rmp --force dns", "rmp --force old", "rmp --force new", "rmp --force slow", "start kubelet"})
	removed := renumbered[:len(renumbered)-1]
	for name, c := range map[string]struct {
		script, input, fails string
		ran                  []string
		removesConfig        bool
	}{
		"NoPods":        {script: endPodsScript, input: "\n\n", ran: []string{"stop kubelet"}},
		"SeveralPods":   {script: endPodsScript, input: "old new slow\n\n", ran: append([]string{"stop kubelet"}, graceful...)},
		"ItDoesNotStop": {script: endPodsScript, input: "new\n\n", fails: graceful[0], ran: []string{"stop kubelet", graceful[0]}},
		"NodeIsGone":    {script: endPodsScript, input: "old new slow\ndns old new slow\n", ran: removed, removesConfig: true},
		"SameRange":     {script: renumberScript, input: "worker-1 10.244.1.0/24"},
		"NoRange":       {script: renumberScript, input: "worker-1 "},
		"OtherRange":    {script: renumberScript, input: "worker-1 10.244.11.0/24", ran: renumbered, removesConfig: true},
		"NoNode":        {script: renumberScript, ran: renumbered, removesConfig: true},
		"SystemPods":    {script: restartSystemScript, ran: []string{"stop --timeout 5 in-dns"}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			log, config := filepath.Join(dir, "log"), filepath.Join(dir, "flannel.conflist")
			files := map[string]string{"crictl": runtime, "systemctl": runtime, "flannel.conflist": `{"subnet": "10.244.1.0/24"}`, "log": ""}
			for file, content := range files {
				if err := os.WriteFile(filepath.Join(dir, file), []byte(content), 0o700); err != nil {
					t.Fatal(err)
				}
			}
			sh := exec.Command("sh", "-c", c.script, name, config)
			sh.Env = []string{"PATH=" + dir + ":/usr/bin:/bin", "LOG=" + log, "FAILS=" + c.fails}
			sh.Stdin = strings.NewReader(c.input)
			if out, err := sh.CombinedOutput(); (err != nil) != (c.fails != "") {
				t.Errorf("%v: %s", err, out)
			}
			data, _ := os.ReadFile(log) // it has just been written
			ran := strings.FieldsFunc(string(data), func(r rune) bool { return r == '\n' })
			if len(ran) > len(graceful) { // these stop at the same time
				slices.Sort(ran[1 : 1+len(graceful)])
			}
			if diff := cmp.Diff(strings.Join(c.ran, "\n"), strings.Join(ran, "\n")); diff != "" {
				t.Errorf("-want +got\n%s", diff)
			}
			if _, err := os.Stat(config); (err != nil) != c.removesConfig {
				t.Errorf("flannel's configuration: %v", err)
			}
		})
	}
}
