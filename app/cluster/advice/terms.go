package advice

import (
	"regexp"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/faults"
)

const (
	// inFile follows a field that ends its clause, and ofFile precedes any other.
	inFile   = " (in the cluster's file)"
	ofFile   = "the cluster file's "
	programs = "hactl|kubeadm|kubectl|helm|crictl|etcdctl|systemctl|journalctl|firewall-cmd"
	// maxFlags bounds the work that one text of a host can cause.
	maxFlags = 40
)

var (
	thisMachine = regexp.MustCompile(`\b[Tt]his (?:machine|node|host|control plane)\b`)
	// flag matches one with its value, if that cannot be taken for a word of the sentence.
	flag = regexp.MustCompile(`(?:^|[ (])(--([a-z][a-z0-9-]*)(?:=([^ ;)]*[^ ;),.])| ((?:[A-Z0-9/]|v\d|\w+://)(?:[^ ;)]*[^ ;),.:])?))?)`)
	// command matches words that end within a command line, whose flags are right where that runs.
	command = regexp.MustCompile(`(?:^|[ (])(?:` + programs + `) (?:[^,:]|[,:][^ ])*$`)
	// offer matches words after which a flag is one of the command that has failed.
	offer     = regexp.MustCompile(`(?:^|[:,] |\b(?:with|without|it to) )$`)
	namesFile = regexp.MustCompile(`cluster's file|cluster file's`)
	// separator ends a clause that stands without the next one.
	separator = regexp.MustCompile(`; |, or |\n`)
)

// Reword returns a fix in the terms of the operator: with the speaker's name for "this machine", and with fields
// for the flags of node commands. It leaves out the clauses that need any other such flag, and may leave nothing.
func (o Origin) Reword(a faults.Action) faults.Action {
	a.Text = o.Words(a.Text)
	a.After = o.Words(a.After)
	return a
}

// Words is Reword for a text. A second call changes nothing, so a host cannot hide words from a check in between.
func (o Origin) Words(text string) string {
	name := o.Speaker
	if name == "" || name == AnyControlPlane {
		name = "that host"
	}
	if parts := strings.SplitN(text, "--", maxFlags+1); len(parts) > maxFlags {
		text = strings.Join(parts[:maxFlags], "--") + "…"
	}
	for {
		next := WithFields(o.usable(procedures.Replace(thisMachine.ReplaceAllLiteralString(text, name))))
		if next == text {
			return text
		}
		text = next
	}
}

// WithFields returns a text that names fields of the cluster's file in place of the flags of node commands.
func WithFields(text string) string {
	if len(flag.FindAllStringIndex(text, maxFlags+1)) > maxFlags {
		return text
	}
	for _, f := range slices.Backward(flagsIn(text)) {
		field := Fields[f.name]
		if field == "" {
			continue
		}
		if shorter, is := withoutRepetition(text, f, field); is {
			return WithFields(shorter)
		}
		setting := f.as(field)
		rest := text[f.end:]
		switch {
		case namesFile.MatchString(text):
		case clauses(rest)[0].end == 0:
			setting += inFile
		default:
			setting = ofFile + setting
		}
		text = text[:f.start] + setting + rest
	}
	return text
}

// withoutRepetition removes a flag that stands beside its field, in parentheses or as the alternative.
func withoutRepetition(text string, f mention, field string) (string, bool) {
	before := text[:f.start]
	after := text[f.end:]
	if start, opens := strings.CutSuffix(before, " ("); opens {
		if _, rest, closes := strings.Cut(after, ")"); closes {
			return start + rest, true
		}
	}
	if !strings.Contains(text, strings.TrimPrefix(field, "hosts[].nodeRegistration.")) {
		return "", false
	}
	for _, or := range []string{", or ", " or with ", " or "} {
		if rest, is := strings.CutPrefix(after, or); is && !strings.HasPrefix(rest, "--") && f.value == "" {
			return before + rest, true
		}
		if start, is := strings.CutSuffix(before, or); is {
			return start + after, true
		}
	}
	return "", false
}

// usable leaves out the clauses with a flag that the operator cannot pass.
func (o Origin) usable(text string) string {
	isUnusable := func(f mention) bool {
		isLacking := o.Lacks != nil && slices.Contains(seldomShared, f.name) && o.Lacks(f.name)
		isForNodes := o.NoNode && strings.Contains(Fields[f.name], "nodeRegistration")
		return isLacking || isForNodes || slices.Contains(nodeOnly, f.name)
	}
	var kept strings.Builder
	for _, c := range clauses(text) {
		flags := c.flags(text)
		// A fix that has named a field itself goes on with the same for a node command.
		isRepetition := c.separator == ", or " && namesFile.MatchString(text[:c.start]) && slices.ContainsFunc(flags, mention.hasField)
		if isRepetition || slices.ContainsFunc(flags, isUnusable) {
			continue
		}
		if kept.Len() > 0 {
			kept.WriteString(c.separator)
		}
		kept.WriteString(text[c.start:c.end])
	}
	return kept.String()
}

// clause is a part of a text, with the separator before it.
type clause struct {
	separator  string
	start, end int
}

func clauses(text string) []clause {
	list := []clause{{end: len(text)}}
	for _, at := range separator.FindAllStringIndex(text, -1) {
		list[len(list)-1].end = at[0]
		list = append(list, clause{separator: text[at[0]:at[1]], start: at[1], end: len(text)})
	}
	return list
}

// mention is a flag in a text, outside a command line.
type mention struct {
	name, value string
	start, end  int
}

func flagsIn(text string) (list []mention) {
	for _, c := range clauses(text) {
		list = append(list, c.flags(text)...)
	}
	return list
}

func (c clause) flags(text string) (list []mention) {
	words := text[c.start:c.end]
	for _, at := range flag.FindAllStringSubmatchIndex(words, -1) {
		f := mention{name: words[at[4]:at[5]], start: c.start + at[2], end: c.start + at[3]}
		if at[5] < at[3] {
			f.value = words[at[5]+1 : at[3]]
		}
		before := words[:at[2]]
		isOfComponent := slices.Contains(alsoOfComponents, f.name) && !offer.MatchString(before)
		if !isOfComponent && !command.MatchString(before) {
			list = append(list, f)
		}
	}
	return list
}

func (f mention) hasField() bool { return Fields[f.name] != "" }

// as returns the flag as a line of YAML.
func (f mention) as(field string) string {
	switch {
	case f.value == "":
		return field
	case slices.Contains(listFields, f.name):
		return field + ": [" + f.value + "]"
	}
	return field + ": " + f.value
}
