package app_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

// newestKnown is what hactl takes without an answer.
const newestKnown = "v1.37.4"

func TestVersionLabel(t *testing.T) {
	cases := map[string]struct {
		reason, label, answer, want string // want is "" for an error
		err                         error
		warns                       bool
	}{
		"Known":          {"the newest patch of a minor version that hactl knows", "stable-1", "v1.37.9", "v1.37.9", nil, false},
		"Newer":          {"hactl does not know it", "stable-1", "v1.39.0", newestKnown, nil, true},
		"Offline":        {"nobody answers", "stable-1", "", newestKnown, errors.New("no route"), true},
		"OfflinePlain":   {"nobody answers", "stable", "", newestKnown, errors.New("no route"), true},
		"Older":          {"hactl installs it, too", "stable-1.36", "v1.36.6", "v1.36.6", nil, false},
		"OlderLatest":    {"hactl installs it, too", "latest-1.36", "v1.36.7-rc.0", "v1.36.7-rc.0", nil, false},
		"OlderOffline":   {"another minor version was asked for", "stable-1.36", "", "", errors.New("no route"), false},
		"SameOffline":    {"this minor version was asked for", "stable-1.37", "", newestKnown, errors.New("no route"), true},
		"TooOld":         {"hactl cannot install it", "stable-1.29", "v1.29.9", "", nil, false},
		"TooNew":         {"hactl cannot install it", "stable-1.39", "v1.39.0", "", nil, false},
		"NoSuchMinor":    {"1.3 is not the beginning of 1.37", "stable-1.3", "", "", errors.New("404 Not Found"), false},
		"NoSuchMajor":    {"there is no such version", "stable-2", "", "", errors.New("404 Not Found"), false},
		"OtherAnswer":    {"the answer is another version than the label's", "stable-1.36", "v1.37.2", "", nil, false},
		"LoginPage":      {"what answers is not the release server", "stable", "<html>", newestKnown, nil, true},
		"OlderLoginPage": {"what answers is not the release server", "stable-1.36", "<html>", "", nil, false},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			var warnings []string
			p := app.Ports{Now: time.Now, Release: func(_ context.Context, label string) (string, error) {
				if label != c.label {
					return "", errors.New("404 Not Found")
				}
				return c.answer, c.err
			}}
			got, err := p.Version(t.Context(), c.label, func(e workflow.Event) { warnings = append(warnings, e.Reason) })
			if got != c.want || (err != nil) != (c.want == "") || len(warnings) > 0 != c.warns {
				t.Errorf("%s: %q, %v, warnings %q, want %q", c.reason, got, err, warnings, c.want)
			}
			if err != nil && app.Explain(err).Code != faults.CodeUsage {
				t.Errorf("%s: exit code %d", c.reason, app.Explain(err).Code)
			}
		})
	}
}

func TestVersionFrom(t *testing.T) {
	online := map[string]string{"stable": "v1.39.0", "stable-1": "v1.39.0", "stable-1.37": "v1.37.3", "stable-1.36": "v1.36.6"}
	for name, c := range map[string]struct {
		reason, label, running, want string
		answers                      map[string]string
	}{
		"TooNew":       {"the newest patch release that hactl supports", "stable-1", "", "v1.37.3", online},
		"NewestMinor":  {"likewise", "stable", "", "v1.38.2", map[string]string{"stable": "v1.39.0", "stable-1.38": "v1.38.2", "stable-1.37": "v1.37.3"}},
		"Upgrade":      {"likewise", "stable", "v1.37.1", "v1.37.3", online},
		"Offline":      {"the built-in version is older than the cluster", "stable-1", "v1.37.9", "v1.37.9", nil},
		"StaleMirror":  {"so is the answer", "stable-1.37", "v1.37.4", "v1.37.4", online},
		"OlderMinor":   {"an unnumbered label never goes back", "stable", "v1.37.1", "v1.37.1", map[string]string{"stable": "v1.36.6"}},
		"NamedMinor":   {"an emulating cluster can go back", "stable-1.36", "v1.37.1", "v1.36.6", online},
		"OfflineMinor": {"the built-in version is newer than the cluster", "stable", "v1.36.6", newestKnown, nil},
	} {
		t.Run(name, func(t *testing.T) {
			p := app.Ports{Now: time.Now, Release: func(_ context.Context, label string) (string, error) {
				if version := c.answers[label]; version != "" {
					return version, nil
				}
				return "", errors.New("no route")
			}}
			if got, err := p.VersionFrom(t.Context(), c.label, c.running, func(workflow.Event) {}); got != c.want || err != nil {
				t.Errorf("%s: got %q, %v, want %q", c.reason, got, err, c.want)
			}
		})
	}
}

func TestDefaultVersion(t *testing.T) {
	var c config.Init
	c.Default()
	for want, answers := range map[string]map[string]string{
		"v1.37.9":   {"stable-1": "v1.38.0", "stable-1.37": "v1.37.9"},
		"v1.37.2":   {"stable-1": "v1.37.2"}, // a mirror that an earlier release has filled
		newestKnown: {"stable-1": "v1.38.0"},
	} {
		p := app.Ports{Now: time.Now, Release: func(_ context.Context, label string) (string, error) {
			if answers[label] == "" {
				return "", errors.New("404 Not Found")
			}
			return answers[label], nil
		}}
		if got, err := p.Version(t.Context(), c.Cluster.Version, func(workflow.Event) {}); got != want || err != nil {
			t.Errorf("with %v: got %s, %v", answers, got, err)
		}
	}
}
