package lbfiles

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/hactl/hactl/templates/form"
)

// HAProxy gives a server one check, and closes its connections either when that fails or never. So
// the backend with the connections has a patient check, and a second backend lists the same servers
// with a quick one, which only guides the choice.
const readyBackend = "k8s-api-ready"

// states returns the values that tell ready, busy and down apart.
func (h HAProxy) states() form.Values {
	// With a colon in their names, Servers does not count them twice, also in earlier versions.
	v := form.Values{
		// HAProxy 2.6 accepts tcp-ut in default-server, but ignores it there.
		"Servers": lines(h.Servers, "server %[1]s %[2]s check tcp-ut 3s"),
		"Ready":   lines(h.Servers, "server ready:%[1]s %[2]s check"), "Choice": h.choice(),
		"Alive": "status 200", "Probes": "",
	}
	// HAProxy compiles a regular expression to machine code, which the sandbox of the unit that checks
	// this file forbids. So no line may have one.
	switch {
	case h.Check == CheckTCP && h.before(2, 2): // these take no list; a failing /readyz answers 500
		v["Alive"] = "! status 500"
	case h.Check == CheckTCP:
		v["Alive"] = "status 200,401,403"
	}
	if !h.before(2, 3) { // earlier ones notice a dead host on an idle connection only by the check
		v["Probes"] = "srvtcpka-idle 1s\nsrvtcpka-intvl 1s\nsrvtcpka-cnt 3"
	}
	return v
}

// choice returns the rules that prefer ready servers. The first of them that matches counts, and
// without a match the servers that are not down take turns.
func (h HAProxy) choice() string {
	var byChance, first strings.Builder
	fmt.Fprintf(&byChance, "acl some_busy nbsrv(%s) lt %d\n", readyBackend, len(h.Servers))
	for i, s := range h.Servers {
		rule := fmt.Sprintf("use-server %[1]s if some_busy { srv_is_up(%[2]s/ready:%[1]s) }", s.Name, readyBackend)
		if left := len(h.Servers) - i; left > 1 {
			fmt.Fprintf(&byChance, "%s { rand(%d) eq 0 }\n", rule, left)
			fmt.Fprintln(&first, rule)
		} else {
			fmt.Fprintln(&byChance, rule)
		}
	}
	return byChance.String() + first.String()
}

// Outdated reports whether a haproxy.cfg or keepalived.conf is as an earlier hactl wrote it, with a
// flaw that today's files do not have.
func Outdated(file []byte) bool {
	has := func(text string) bool { return bytes.Contains(file, []byte(text)) }
	cutsSlowServers := has("\nbackend k8s-api-backend\n") && !has("\nbackend "+readyBackend+"\n")
	// Earlier files left a slow host after 2 s, or kept a hung one for a minute.
	misjudgesSilence := has("\nvrrp_instance ") && !has("\nvrrp_script chk_silence ")
	hasExpression := has(" expect rstatus ")
	return OriginOf(file) == Own && (cutsSlowServers || misjudgesSilence || hasExpression || hasNetwork(file))
}

// StallLimit is how long an API server may stall without losing its connections to a good balancer.
const StallLimit = 10 * time.Second

var (
	comment = regexp.MustCompile(`(?m)#.*$`)
	section = regexp.MustCompile(`(?m)^[ \t]*(defaults|backend|listen|frontend)\b`)
	server  = regexp.MustCompile(`(?m)^[ \t]*server\s.*$`)
	setting = regexp.MustCompile(`\b(inter|fastinter|fall|timeout[ \t]+check)[ \t]+(\d+)(ms|s|m)?\b`)
)

// CutsAfter returns how soon, at the earliest, a haproxy.cfg closes the connections of a server on a
// port that stops answering its checks. It returns zero if the file never does that.
func CutsAfter(file []byte, port uint16) (soonest time.Duration) {
	text := comment.ReplaceAllString(string(file), "")
	starts, defaults := section.FindAllStringSubmatchIndex(text, -1), ""
	for i, at := range starts {
		body := text[at[0]:]
		if i+1 < len(starts) {
			body = text[at[0]:starts[i+1][0]]
		}
		if text[at[2]:at[3]] == "defaults" {
			defaults = body
			continue
		}
		for _, line := range server.FindAllString(body, -1) {
			settings := defaults + server.ReplaceAllString(body, "") + line
			if !strings.Contains(line+" ", fmt.Sprintf(":%d ", port)) || !strings.Contains(settings, "shutdown-sessions") {
				continue
			}
			if d := untilDown(settings); soonest == 0 || d < soonest {
				soonest = d
			}
		}
	}
	return soonest
}

// untilDown returns how long the failed checks take that mark a silent server as down. The defaults
// are those of HAProxy's configuration manual 2.6, section 5.2.
func untilDown(settings string) time.Duration {
	found := map[string]time.Duration{"inter": 2 * time.Second, "fall": 3 * time.Millisecond}
	for _, m := range setting.FindAllStringSubmatch(settings, -1) {
		if m[3] == "" {
			m[3] = "ms"
		}
		if d, err := time.ParseDuration(m[2] + m[3]); err == nil {
			found[strings.Fields(m[1])[0]] = d
		}
	}
	check, pause, fall := found["inter"], found["inter"], time.Duration(found["fall"].Milliseconds())
	if d, set := found["timeout"]; set {
		check = min(check, d)
	}
	if d, set := found["fastinter"]; set {
		pause = d
	}
	return max(fall*check+(fall-1)*pause, time.Millisecond)
}
