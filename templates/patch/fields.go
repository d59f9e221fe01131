package patch

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

// parts are the fields of an object or the elements of a list, by key and in order.
type parts struct {
	keys   []string
	values map[string]any
}

// split returns false for a value without parts, and for a list whose elements have no keys.
func split(field string, value any) (parts, bool) {
	switch v := value.(type) {
	case nil:
		return parts{}, true
	case map[string]any:
		return parts{slices.Sorted(maps.Keys(v)), v}, true
	case []any:
		switch path.Ext(field) {
		case ".command", ".args":
			return splitFlags(v)
		case ".containers", ".initContainers", ".volumes", ".env", ".ports":
			return splitList(v, "name")
		case ".volumeMounts":
			return splitList(v, "mountPath")
		}
	}
	return parts{}, false
}

func splitList(list []any, by string) (parts, bool) {
	p := parts{values: map[string]any{}}
	for _, element := range list {
		object, _ := element.(map[string]any)
		key, _ := object[by].(string)
		if p.values[key] != nil {
			return parts{}, false
		}
		p.keys, p.values[key] = append(p.keys, key), element
	}
	return p, true
}

// splitFlags groups a command line by flag. A word without a dash belongs to the flag before it.
func splitFlags(words []any) (parts, bool) {
	p, key := parts{values: map[string]any{}}, "program"
	for _, word := range words {
		if text, _ := word.(string); strings.HasPrefix(text, "-") {
			key, _, _ = strings.Cut(text, "=")
		}
		group, known := p.values[key].([]any)
		if !known {
			p.keys = append(p.keys, key)
		}
		p.values[key] = append(group, word)
	}
	return p, true
}

// serverDefaults are the values, in JSON, that an API server gives to unset fields of workloads,
// by the end of their paths (kubernetes v1.37, pkg/apis/core/v1 and pkg/apis/apps/v1, defaults.go).
var serverDefaults = map[string]string{
	"spec.progressDeadlineSeconds":                "600",
	"spec.revisionHistoryLimit":                   "10",
	"strategy.rollingUpdate.maxSurge":             `"25%"`,
	"updateStrategy.rollingUpdate.maxSurge":       "0",
	"updateStrategy.rollingUpdate.maxUnavailable": "1",
	"spec.dnsPolicy":                              `"ClusterFirst"`,
	"spec.restartPolicy":                          `"Always"`,
	"spec.schedulerName":                          `"default-scheduler"`,
	"spec.securityContext":                        "{}",
	"spec.terminationGracePeriodSeconds":          "30",
	"].imagePullPolicy":                           `"IfNotPresent"`,
	"].protocol":                                  `"TCP"`,
	"].terminationMessagePath":                    `"/dev/termination-log"`,
	"].terminationMessagePolicy":                  `"File"`,
	"Probe.failureThreshold":                      "3",
	"Probe.periodSeconds":                         "10",
	"Probe.successThreshold":                      "1",
	"Probe.timeoutSeconds":                        "1",
	"httpGet.scheme":                              `"HTTP"`,
	"fieldRef.apiVersion":                         `"v1"`,
	"hostPath.type":                               `""`,
	".defaultMode":                                "420",
}

// bookkeeping matches the fields that servers, controllers and kubectl maintain.
var bookkeeping = regexp.MustCompile(`spec\.serviceAccount$|annotations\.((kubectl|deployment)\.kubernetes\.io/|deprecated\.daemonset\.)`)

// automatic reports whether a field of a workload gets its value without anybody's edit. Files
// have no such fields.
func automatic(field string, value any) bool {
	inFile := strings.HasPrefix(field, ".spec.") && !workloadField.MatchString(field)
	if inFile {
		return false
	}
	for end, usual := range serverDefaults {
		if strings.HasSuffix(field, end) {
			return jsonText(value) == usual
		}
	}
	return bookkeeping.MatchString(field)
}

var workloadField = regexp.MustCompile(`^\.spec\.(template|strategy|updateStrategy|progressDeadlineSeconds|revisionHistoryLimit)`)
