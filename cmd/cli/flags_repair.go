package cli

// repairFlags are those of the commands that look for damage, or mend it.
var repairFlags = map[string]flag{
	"config of node repair":     {usage: "kubeadm configuration file for what the cluster cannot say, or - for standard input", typed: true},
	"diagnose":                  {usage: "also list the damage, as hactl node repair finds it, of a: host, load-balancer", typed: true},
	"dry-run of cluster repair": {usage: "only show the damage and the plan", typed: true},
	"peer of node repair":       {usage: "addresses of the other control planes or etcd hosts, for when the endpoint is down", typed: true},
	"diagnose-objects":          {usage: "look for the damage of the cluster's objects, but not for that of this node", typed: true},
	"scope":                     {usage: "repair only: host, load-balancer (a host with that role) or cluster (its objects)", typed: true},
	"skip-check of repair":      {usage: "do not prove at the end that pods work", typed: true},
	"software of node repair":   {usage: "versions for what is lost entirely, as NAME=VERSION: runc, flannel", typed: true},
	"without":                   {usage: "addons that must stay away: coredns, kube-proxy, flannel", typed: true},
	"keep-data of node repair":  {usage: "rebuild neither the etcd member nor containerd's database", typed: true},
	"await-pods":                {usage: "wait until all containers that were ready have restarted and are ready again", typed: true},
	"yes of node repair":        {usage: "repair without asking", short: "y", typed: true},
}
