package report

import (
	"regexp"
)

var (
	// urlLogin matches the user and password of a URL. A password may contain "@", and a
	// token may stand in the user's place.
	urlLogin = regexp.MustCompile(`(://)[^\s/]+@`)
	// proxyLogin matches them in a proxy variable of a shell, a unit or a pod, where the
	// scheme is optional and passwords are often not escaped.
	proxyLogin = regexp.MustCompile(`(?i)(_proxy(?:=|\s+value: )["']?(?:\w+://)?)\S+@`)
)

// hideLogins replaces the credentials in URLs and proxy settings.
func hideLogins(text string) string {
	text = proxyLogin.ReplaceAllString(text, "${1}"+hidden+"@")
	return urlLogin.ReplaceAllString(text, "${1}"+hidden+"@")
}
