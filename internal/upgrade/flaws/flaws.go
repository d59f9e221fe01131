// Package flaws words the advice of status about software with a known flaw or without support.
package flaws

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
)

// Advice returns one line for each troubled release among the versions, which are by host. How returns the words
// that install a release. All lines name the same one, which takes no host back.
func Advice(s release.Software, versions map[string]string, now time.Time, how func(cure string) string) (lines []string) {
	hosts := map[string][]string{}
	highest := ""
	for _, host := range slices.Sorted(maps.Keys(versions)) {
		version := versions[host]
		hosts[version] = append(hosts[version], host)
		_, cure := s.Judge(version, now)
		// A host may claim any version, so the line names only those that hactl knows.
		for _, candidate := range []string{s.Line(version).Newest, cure} {
			if highest == "" || release.Older(highest, candidate) {
				highest = candidate
			}
		}
	}
	for _, version := range slices.Sorted(maps.Keys(hosts)) {
		problem, cure := s.Judge(version, now)
		if problem == "" {
			continue
		}
		fix := "a newer hactl knows its successor"
		if cure != "" {
			fix = how(highest)
		}
		where := textfile.Foreign(version + " on " + report.Names(hosts[version], report.Most))
		lines = append(lines, string(s)+" "+where+" "+problem+"; "+fix)
	}
	return lines
}

// OfHosts is Advice for the programs that hosts report, by host and name. How is for those that hactl has installed.
func OfHosts(hosts map[string]map[string]nodeinfo.Program, now time.Time, how func(release.Software, string) string) (lines []string) {
	for _, s := range []release.Software{release.Containerd, release.Runc} {
		own, foreign := map[string]string{}, map[string]string{}
		for host, programs := range hosts {
			if p := programs[string(s)]; p.Foreign {
				foreign[host] = p.Version
			} else {
				own[host] = p.Version
			}
		}
		lines = append(lines, Advice(s, own, now, func(cure string) string { return how(s, cure) })...)
		lines = append(lines, Advice(s, foreign, now, func(cure string) string {
			return "unless its package has fixes of its own, update it to " + cure + " as it was installed"
		})...)
	}
	return lines
}

// InFile returns the words that install a release with the cluster's file.
func InFile(s release.Software, version string) string {
	field := strings.Replace(string(s), string(release.KubeRouter), "kubeRouter", 1)
	return "apply the file with software: {" + field + ": " + version + "}"
}

// OnNode returns the words that install a release with a node command.
func OnNode(s release.Software, version string) string {
	return "run: hactl node update " + string(s) + "=" + version
}
