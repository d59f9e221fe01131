package cli

// policyFlags are about NetworkPolicies.
var policyFlags = map[string]flag{
	"kube-router-version":              {usage: "version of the policy controller (default: the one that hactl was tested with)"},
	"network-policies":                 {usage: "enforce NetworkPolicies with --pod-network (default: true in a new cluster)"},
	"network-policies of node prepare": {usage: "also check the kernel modules that NetworkPolicies need", typed: true},
	"postpone-network-policies":        {usage: "leave the policy controller out, and let status ask for a choice"},
	"skip-check of network-policies":   {usage: "keep the controller without a check that pods still work", typed: true},
}
