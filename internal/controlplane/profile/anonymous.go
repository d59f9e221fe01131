package profile

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
)

// AnonymousSection is the limit of authentication.yaml in one line. A host has that file only while an argument names it.
const AnonymousSection = "anonymous: {enabled: true, conditions: [{path: /healthz}, {path: /livez}, {path: /readyz}, " +
	"{path: /api/v1/namespaces/kube-public/configmaps/cluster-info}]}"

// authenticationConfig is the part of an AuthenticationConfiguration that decides on anonymous requests (KEP-4633).
type authenticationConfig struct {
	Kind      string
	Anonymous *struct {
		Enabled    bool
		Conditions []struct{ Path string }
	}
}

// AuthenticationFile returns the API server's authentication file as a path in its container, or "".
func AuthenticationFile(c *config.Cluster) string { return value(&c.APIServer, authenticationFlag) }

// AnonymousWarnings says if the user's own authentication settings undo the profile's limit on anonymous requests.
// Content is that of AuthenticationFile, and nil if it is not known.
func AnonymousWarnings(c *config.Cluster, content []byte) []config.Problem {
	allowed, err := strconv.ParseBool(value(&c.APIServer, anonymousFlag))
	refusesAll := err == nil && !allowed
	if !c.Hardened() || !knowsAnonymousPaths(c) || refusesAll {
		return nil
	}
	var list []config.Problem
	warn := func(matches func(config.Arg) bool, cause, fix string) {
		if i := slices.IndexFunc(c.APIServer.ExtraArgs, matches); i >= 0 {
			list = append(list, config.Problem{
				Path: fmt.Sprintf("apiServer.extraArgs[%d]", i), Fix: fix,
				What: "the hardened profile's limit on anonymous requests is off, because " + cause,
			})
		}
	}
	if file := AuthenticationFile(c); admitsAllPaths(content) {
		warn(func(a config.Arg) bool { return a == arg(authenticationFlag, file) }, file+" lacks it", "write there: "+AnonymousSection)
	}
	warn(isOIDC, "the arguments oidc-* exclude it", "use an authentication file instead: hactl help teams.md log-in-with-oidc")
	warn(isAnonymousAuth, anonymousFlag+" excludes it", "remove that argument")
	return list
}

func isOIDC(a config.Arg) bool { return strings.HasPrefix(a.Name, "oidc-") }

func isAnonymousAuth(a config.Arg) bool { return a.Name == anonymousFlag }

// admitsAllPaths is false for content that is no AuthenticationConfiguration.
func admitsAllPaths(content []byte) bool {
	var file authenticationConfig
	if yaml.Unmarshal(content, &file) != nil || file.Kind != "AuthenticationConfiguration" {
		return false
	}
	return file.Anonymous == nil || file.Anonymous.Enabled && len(file.Anonymous.Conditions) == 0
}
