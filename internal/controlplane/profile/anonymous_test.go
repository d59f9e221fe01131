package profile

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
)

func TestAnonymousWarnings(t *testing.T) {
	const head = "kind: AuthenticationConfiguration\njwt: []\n"
	own := []config.Arg{arg("v", "2"), arg(authenticationFlag, "/etc/auth.yaml")}
	oidc := []config.Arg{arg("oidc-client-id", "a"), arg("oidc-issuer-url", "https://id.example.com")}
	for name, c := range map[string]struct {
		reason, version, content, want string
		args                           []config.Arg
	}{
		"NoSection": {reason: "the default admits all paths", args: own, content: head, want: "extraArgs[1]: "},
		"NoPaths":   {reason: "so does an empty list", args: own, content: head + "anonymous: {enabled: true}", want: AnonymousSection},
		"Advised":   {reason: "the advice ends the warning", args: own, content: head + AnonymousSection},
		"Closed":    {reason: "that is stricter", args: own, content: head + "anonymous: {enabled: false}"},
		"Profile":   {reason: "its own file has the limit", content: authentication},
		"Edited":    {reason: "its own file may be edited", content: head, want: authenticationFile + " lacks it"},
		"Unknown":   {reason: "the file is on another machine", args: own},
		"Malformed": {reason: "the API server does not start with it", args: own, content: head + "\t["},
		"Old":       {reason: "the profile has no limit there", version: "v1.31.4", args: own, content: head},
		"OIDC":      {reason: "one warning for all such arguments", args: oidc, want: "log-in-with-oidc"},
		"FlagOn":    {reason: "it excludes the file", args: []config.Arg{arg(anonymousFlag, "true")}, want: "remove that argument"},
		"FlagOff":   {reason: "that is stricter", args: append(own, arg(anonymousFlag, "false")), content: head},
	} {
		t.Run(name, func(t *testing.T) {
			hardened := cluster("v1.37.1", c.args...)
			if c.version != "" {
				hardened.Version = c.version
			}
			Add(hardened)
			got := AnonymousWarnings(hardened, []byte(c.content))
			if c.want == "" && len(got) > 0 {
				t.Errorf("%s: got %v", c.reason, got)
			}
			if c.want != "" && (len(got) != 1 || !strings.Contains(got[0].String(), c.want)) {
				t.Errorf("%s: got %v, want one with %q", c.reason, got, c.want)
			}
			hardened.Profile = config.ProfileDefault
			if got := AnonymousWarnings(hardened, []byte(c.content)); len(got) > 0 {
				t.Errorf("without the profile: %v", got)
			}
		})
	}
}

func TestAdvisedSectionIsTheProfiles(t *testing.T) {
	var advised, written authenticationConfig
	if err := yaml.Unmarshal([]byte(AnonymousSection), &advised); err != nil {
		t.Fatal(err)
	}
	if err := yaml.Unmarshal([]byte(authentication), &written); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(written.Anonymous, advised.Anonymous); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}
