package spec

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/config/kubeadm"
)

const pools = `- {name: store-1, address: 10.0.0.22, labels: {pool: storage}}
- {name: claims, address: 10.0.0.23, nodeRegistration: {kubeletExtraArgs: [{name: node-labels, value: pool=storage}]}}
roles: {worker: {labels: {pool: general}}}
`

func TestSelectors(t *testing.T) {
	for selector, want := range map[string]string{
		"pool=storage":    "store-1",
		"pool == general": "claims",
		"pool!=storage":   "claims cp-1",
		"pool,kubernetes.io/hostname in (cp-1, claims)": "claims",
		"!node-role.kubernetes.io/control-plane":        "claims store-1",
		"pool=storge":                                   "",
	} {
		s, err := load(example(t, "single") + pools +
			fmt.Sprintf("files: [{from: mistakes.yaml, to: /a, selector: %q}]\ndrainChecks: [{name: a, check: b, selector: %[1]q}]\n", selector))
		if err != nil {
			t.Fatal(err)
		}
		var files, checks []string
		for _, h := range append(s.Hosts, Host{Name: "unlisted", Role: Worker}) {
			if len(s.FilesOf(h)) > 0 {
				files = append(files, h.Name)
			}
			if len(s.DrainChecksOf(h)) > 0 {
				checks = append(checks, h.Name)
			}
		}
		if strings.Join(files, " ") != want || strings.Join(checks, " ") != want {
			t.Errorf("%s: the file is for %q, and the check for %q; want %q", selector, files, checks, want)
		}
		if warnings := strings.Count(fmt.Sprint(s.Warnings), "matches no host"); (warnings == 2) != (want == "") {
			t.Errorf("%s: %q", selector, s.Warnings)
		}
	}
}

func TestOnePathForTwoPools(t *testing.T) {
	const files = "files: [{from: mistakes.yaml, to: /a, selector: pool=storage}, {from: settings.yaml, to: /a, %s}]\n"
	for other, valid := range map[string]bool{"selector: pool=general": true, "role: control-plane": true, "selector: pool": false, "role: worker": false} {
		if _, err := load(example(t, "single") + pools + fmt.Sprintf(files, other)); (err == nil) != valid {
			t.Errorf("%s: %v", other, err)
		}
	}
}

func TestBadChecksAndSelectors(t *testing.T) {
	check := func(fields string) string { return "drainChecks: [{name: a, " + fields + "}]" }
	for line, want := range map[string]string{
		"drainChecks: [{check: b}]":                                              "is not a name",
		"drainChecks: [{name: a, check: b}, {name: a, check: c}]":                "earlier check",
		"drainChecks: [" + strings.Repeat("{name: a, check: b}, ", 17) + "]":     "the limit is 16",
		check("check: '# later'"):                                                "has no command",
		check("timeout: 1m"):                                                     "has no command",
		check(`check: "a\0"`):                                                    "NUL",
		check("check: [curl, hunter2]"):                                          "as one text",
		check("check: " + strings.Repeat("hunter2", maxCheckSize/6)):             "the limit is 16 KiB",
		check("check: b, timeout: 0s"):                                           "from 1s to 24h",
		check("check: b, timeout: 2d"):                                           "from 1s to 24h",
		check("check: b, selector: 'pool: storage'"):                             "is not a label selector",
		check("check: b, selector: ' '"):                                         "is not a label selector",
		check("check: b, selector: {pool: storage}"):                             "write selector: KEY=VALUE",
		"files: [{from: mistakes.yaml, to: /a, selector: 'a in (b'}]":            "is not a label selector",
		"files: [{from: mistakes.yaml, to: /a, hosts: [cp-1]}]":                  "selector: kubernetes.io/hostname=NAME",
		"- {name: w, address: 10.0.0.9, files: [{from: mistakes.yaml, to: /a}]}": "selector: kubernetes.io/hostname=NAME",
		"hooks: {before: [a]}":                                                   "drainChecks",
	} {
		file := example(t, "single")
		_, err := load(file + line + "\n")
		failure, _ := errors.AsType[*kubeadm.Error](err)
		if failure == nil || len(failure.Problems) != 1 {
			t.Errorf("%.80s: %v", line, err)
			continue
		}
		p := failure.Problems[0]
		if text := p.What + p.Fix; !strings.Contains(text, want) || strings.Contains(text, "hunter2") || p.Line != strings.Count(file, "\n")+1 {
			t.Errorf("%.80s: want %q in the last line, got %v", line, want, p)
		}
	}
}
