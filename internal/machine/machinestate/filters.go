package machinestate

import (
	"context"
	"errors"
	"os/exec"
	"regexp"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/secret"
)

var (
	// passingChain matches the chains of iptables whose rules follow the pods and Services.
	passingChain = regexp.MustCompile(`^(KUBE-(SVC|SVL|SEP|EXT|FW|POD|NWPLCY|ROUTER)-|KUBE-(SERVICES|EXTERNAL-SERVICES|NODEPORTS|PROXY-FIREWALL)$|` +
		`CNI-|cali-|CILIUM|OLD_CILIUM|DOCKER|f2b-)`)
	// ruleComment may be long, and would hide what the rule does.
	ruleComment = regexp.MustCompile(` (-m comment --)?comment ("(\\.|[^"\\])*"|\S+)`)
	// otherTable matches the tables of nftables that belong to iptables, or follow the pods and Services.
	otherTable = regexp.MustCompile(`^ip6? (filter|nat|mangle|raw|security)$| (kube-proxy|calico|cni_)`)
)

func isGuardChain(word string) bool {
	return slices.Contains(vxlanguard.Chains(), vxlanguard.Chain(word))
}

// tables returns the reader of a variant of iptables.
func (r reader) tables(tool Area) func(context.Context) Things {
	return func(ctx context.Context) Things {
		out, err := r.host.Probe(ctx, string(tool)+"-save")
		if err != nil {
			return nil
		}
		things, table := Things{}, ""
		for line := range strings.Lines(string(out)) {
			words := strings.Fields(ruleComment.ReplaceAllString(line, ""))
			switch {
			case len(words) == 1 && words[0][0] == '*':
				table = words[0][1:]
			case len(words) < 2:
			case words[0][0] == ':' && words[1] != "-" && words[1] != "ACCEPT":
				things[string(tool)+" -t "+table+" -P "+words[0][1:]+" "+words[1]] = ""
			case slices.ContainsFunc(words, isGuardChain): // repair examines those by itself
			case words[0] == "-A" && !passingChain.MatchString(words[1]) && !strings.HasPrefix(after(words, "-j"), "CNI-"):
				things[secret.Hide(string(tool)+" -t "+table+" "+strings.Join(words, " "))] = ""
			}
		}
		return things
	}
}

// legacyTables runs no program unless the kernel has such tables, because that could load their modules.
func (r reader) legacyTables(ctx context.Context) Things {
	if r.text(ctx, "/proc/net/ip_tables_names") == "" {
		return Things{}
	}
	return r.tables(LegacyTables)(ctx)
}

func (r reader) nftables(ctx context.Context) Things {
	out, err := r.host.Probe(ctx, "nft", "list", "tables")
	if errors.Is(err, exec.ErrNotFound) { // the first table often comes with the program
		return Things{}
	}
	if err != nil {
		return nil
	}
	things := Things{}
	for _, words := range rows(string(out)) {
		if len(words) != 3 || otherTable.MatchString(words[1]+" "+words[2]) {
			continue
		}
		rules, err := r.host.Probe(ctx, "nft", "--stateless", "--terse", "list", "table", words[1], words[2])
		if err != nil {
			return nil
		}
		chain := ""
		for _, rule := range rows(ruleComment.ReplaceAllString(string(rules), "")) {
			switch {
			case rule[0] == "chain":
				chain = after(rule, "chain")
			case rule[0] == "}":
				chain = ""
			case chain != "":
				things[secret.Hide("nft "+words[1]+" "+words[2]+" "+chain+": "+strings.Join(rule, " "))] = ""
			}
		}
	}
	return things
}
