package cluster_test

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
)

// summaryLines returns those of the plan's changes, with single spaces.
func (o outcome) summaryLines() (lines []string) {
	for _, line := range regexp.MustCompile(`(?m)^  [-+~] .*`).FindAllString(o.text, -1) {
		lines = append(lines, strings.Join(strings.Fields(line), " "))
	}
	return lines
}

func TestPlanListsEachObjectWithItsNamespace(t *testing.T) {
	withTeam(t, func(s *site) {
		s.writeLocal("team/pool.yaml", "{apiVersion: example.com/v1, kind: Pool, metadata: {name: pods}}")
		s.apply().exits(0)
		s.writeLocal("team/pool.yaml", "{apiVersion: example.com/v1, kind: Pool, metadata: {name: pods}, size: 2}")
		s.writeLocal("team/admins.yaml", binding("ClusterRoleBinding", "admins"))
		s.writeLocal("team/dave.yaml", binding("RoleBinding", "dave"))
		equal(s, "the summary", []string{
			"+ ClusterRoleBinding admins manifest team in shop",
			"+ RoleBinding shop/dave manifest team in shop",
			"~ Pool shop/pods manifest team in shop",
		}, s.plan().exits(0).summaryLines())
	})
}

func TestLongPlanIsCompleteInJSON(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.writeDeployments("web.yaml", 50, 1)
		s.set("Hosts", "manifests: [web.yaml]")
		s.plan().exits(0, "+ Deployment default/web-1 ", "+ worker-1 ", "more; to see all: --output json").lacks("default/web-50")
		encoded := func() string {
			r, err := cluster.Plan(s.Context(), s.input())
			noError(s, err)
			data, err := json.Marshal(r)
			noError(s, err)
			return string(data)
		}
		equal(s, "new objects", 50, strings.Count(encoded(), `{"kind":"add","what":"Deployment default/web-`))

		s.apply().exits(0)
		for key, o := range s.Objects {
			o.EditedBy = "argocd"
			s.Objects[key] = o
		}
		s.writeDeployments("web.yaml", 50, 2)
		equal(s, "edited objects", 50, strings.Count(encoded(), `{"kind":"change","what":"Deployment default/web-`))
		equal(s, "overrides", 50, strings.Count(encoded(), "argocd has set"))
	})
}
