package render

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// This file finds the commands in a line, for Wrap. In doubt, it finds one: prose that is taken for a command is
// only left to the terminal, but half of a command may do something else than the whole.

var (
	// ownCommand tells hactl's commands from sentences about hactl.
	ownCommand = regexp.MustCompile(`^(hactl|kubeadm) (-|(apply|certs|check|cluster|completion|config|datastore|diff|encryption|` +
		`endpoint|etcd|help|init|join|kubeconfig|lb|node|recover|reset|services|status|token|upgrade|version)\b)`)
	// program matches names that begin a command even in the middle of a sentence.
	program = regexp.MustCompile(`^(\w+ctl|etcdutl|ctr|helm|sudo|ssh|ssh-keygen|scp|sh|curl|openssl|ansible-playbook|age-keygen|` +
		`apt|apt-get|dnf|zypper|rpm|dpkg|ip|ip6?tables|nft|ufw|firewall-cmd|ethtool|ss|nc|getent|modprobe|setsebool|swapoff|dmesg|` +
		`rm|mv|cp|ln|ls|mkdir|chmod|chown|umount|findmnt|lsblk|df|du|ps|fuser|grep|sed|zcat|dos2unix|userdel|ulimit|umask)$`)
	// commonWord matches programs whose names are English words or the subjects of hactl's messages.
	commonWord = regexp.MustCompile(`^(cat|echo|env|export|find|install|kill|mount|tail|touch)$`)
	// shellWord matches a flag, an operator, a substitution, or a variable's assignment.
	shellWord = regexp.MustCompile(`^(--?[a-zA-Z].*|\||\|\||&&|>.*|\(?"?\$[({A-Z].*|[A-Z_]+=.*)$`)
)

// maxLeadingWords is how many words of a command with an unknown program may stand before its first shellWord.
const maxLeadingWords = 3

func firstName(words []word) string { return strings.TrimLeft(words[0].text, "(\"'`") }

// namesProgram reports whether the words begin with a known program and an argument.
func namesProgram(words []word) bool {
	if len(words) < 2 || words[1].beginsCell() {
		return false
	}
	name := firstName(words)
	if name == "hactl" || name == "kubeadm" {
		return ownCommand.MatchString(name + " " + words[1].text)
	}
	return program.MatchString(name)
}

// looksLikeCommand reports whether the words at the beginning of a clause are a command of any other program.
func looksLikeCommand(words []word) bool {
	for i, w := range words[:min(len(words), maxLeadingWords+1)] {
		isArgument := i > 0 && strings.ContainsAny(w.text, `/="'`) && commonWord.MatchString(firstName(words))
		switch {
		case i > 0 && (w.beginsCell() || namesProgram(words[i:])):
			return false
		case shellWord.MatchString(w.text) || isArgument:
			return true
		case slices.Contains([]byte(":,;"), lastByte(w.text)):
			return false
		}
	}
	return false
}

// commandLength returns how many words the command at their beginning has. Outside of quotes, it ends with a comma,
// a sentence or a cell.
func commandLength(words []word) int {
	var quote rune
	for i, w := range words[:len(words)-1] {
		quote = openQuote(quote, w.text)
		next := words[i+1]
		endsSentence := lastByte(w.text) == '.' && w.text != "." && unicode.IsUpper([]rune(next.text)[0])
		endsClause := lastByte(w.text) == ',' || endsSentence || next.beginsCell()
		if quote == 0 && endsClause {
			return i + 1
		}
	}
	return len(words)
}

// openQuote returns the quote that is open after a text, as a shell sees it; 0 for none.
func openQuote(quote rune, text string) rune {
	isEscaped := false
	for _, r := range text {
		switch {
		case isEscaped:
			isEscaped = false
		case r == '\\' && quote != '\'':
			isEscaped = true
		case r == quote:
			quote = 0
		case quote == 0 && (r == '"' || r == '\''):
			quote = r
		}
	}
	return quote
}
