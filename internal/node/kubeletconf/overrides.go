package kubeletconf

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/port/host"
)

// Override is a value that takes precedence over the file of --config.
type Override struct {
	// Source is a flag, or the path of a drop-in.
	Source string
	// Value is written as in a flag.
	Value string
}

// Is reports whether the override has a value, which is in JSON.
func (o Override) Is(value string) bool {
	value = flagText([]byte(value))
	a, notA := time.ParseDuration(o.Value)
	b, notB := time.ParseDuration(value)
	return o.Value == value || notA == nil && notB == nil && a == b
}

// Reads reports whether --config names a file, under any path.
func (s Settings) Reads(ctx context.Context, files host.Files, file string) bool {
	given, _ := s.Command.Flag("config")
	if given = absolute("/", given); given == file {
		return true
	}
	a, noA := files.Stat(ctx, given)
	b, noB := files.Stat(ctx, file)
	return noA == nil && noB == nil && !b.Link && a.Size == b.Size && a.Changed.Equal(b.Changed)
}

// Override returns the flag or the last drop-in that sets a field, such as "maxPods" or
// "evictionHard.memory.available".
func (s Settings) Override(ctx context.Context, files host.Files, field string) (Override, bool) {
	if o, found := s.flagOverride(field); found {
		return o, true
	}
	main, _ := s.Command.Flag("config")
	for _, file := range slices.Backward(s.Files) {
		data, _ := files.ReadHead(ctx, file, fileLimit) // Read has decoded it
		data, _ = yaml.YAMLToJSON(data)
		if value := lookUp(data, field); value != nil && file != absolute("/", main) {
			return Override{file, flagText(value)}, true
		}
	}
	return Override{}, false
}

func (s Settings) flagOverride(field string) (Override, bool) {
	parent, key, _ := strings.Cut(field, ".")
	for i, word := range slices.Backward(s.Command) {
		word, _, _ = strings.Cut(strings.ReplaceAll(word, "_", "-"), "=")
		flag, isFlag := strings.CutPrefix(word, "--")
		sets := cmp.Or(flagFields[flag], strings.ReplaceAll(flag, "-", ""))
		value, _ := s.Command[:min(i+2, len(s.Command))].Flag(flag)
		switch {
		case !isFlag:
		case strings.EqualFold(sets, field):
			return Override{word, cmp.Or(value, "true")}, true
		case strings.EqualFold(sets, parent):
			// A flag replaces a whole map; only feature gates are merged.
			if value = mapEntry(value, key); value != "" || parent != "featureGates" {
				return Override{word, value}, true
			}
		}
	}
	return Override{}, false
}

// mapEntry returns the value of a key in "cpu=1,memory=1Gi" or "memory.available<5%".
func mapEntry(list, key string) string {
	for entry := range strings.SplitSeq(strings.ReplaceAll(list, "<", "="), ",") {
		if value, found := strings.CutPrefix(strings.TrimSpace(entry), key+"="); found {
			return value
		}
	}
	return ""
}

// lookUp returns a field of a JSON object, nil if it is not set. The last key may contain dots.
func lookUp(data []byte, field string) json.RawMessage {
	var object map[string]json.RawMessage
	if json.Unmarshal(data, &object) != nil || object[field] != nil {
		return object[field]
	}
	parent, rest, _ := strings.Cut(field, ".")
	return lookUp(object[parent], rest)
}

// flagText writes a JSON value as a flag would have it.
func flagText(value []byte) string {
	var text string
	var list []string
	switch {
	case json.Unmarshal(value, &text) == nil:
		return text
	case json.Unmarshal(value, &list) == nil:
		return strings.Join(list, ",")
	}
	return string(value)
}

// flagFields are the flags that are not named after their fields (kubelet v1.37, --help).
var flagFields = map[string]string{
	"anonymous-auth":                               "authentication.anonymous.enabled",
	"authentication-token-webhook":                 "authentication.webhook.enabled",
	"authentication-token-webhook-cache-ttl":       "authentication.webhook.cacheTTL",
	"authorization-mode":                           "authorization.mode",
	"authorization-webhook-cache-authorized-ttl":   "authorization.webhook.cacheAuthorizedTTL",
	"authorization-webhook-cache-unauthorized-ttl": "authorization.webhook.cacheUnauthorizedTTL",
	"client-ca-file":                               "authentication.x509.clientCAFile",
	"contention-profiling":                         "enableContentionProfiling",
	"event-qps":                                    "eventRecordQPS",
	"image-gc-high-threshold":                      "imageGCHighThresholdPercent",
	"image-gc-low-threshold":                       "imageGCLowThresholdPercent",
	"kube-api-content-type":                        "contentType",
	"log-flush-frequency":                          "logging.flushFrequency",
	"log-json-info-buffer-size":                    "logging.options.json.infoBufferSize",
	"log-json-split-stream":                        "logging.options.json.splitStream",
	"log-text-info-buffer-size":                    "logging.options.text.infoBufferSize",
	"log-text-split-stream":                        "logging.options.text.splitStream",
	"logging-format":                               "logging.format",
	"manifest-url":                                 "staticPodURL",
	"manifest-url-header":                          "staticPodURLHeader",
	"minimum-image-ttl-duration":                   "imageMinimumGCAge",
	"pod-manifest-path":                            "staticPodPath",
	"pod-max-pids":                                 "podPidsLimit",
	"registry-qps":                                 "registryPullQPS",
	"reserved-cpus":                                "reservedSystemCPUs",
	"rotate-server-certificates":                   "serverTLSBootstrap",
	"v":                                            "logging.verbosity",
	"vmodule":                                      "logging.vmodule",
}
