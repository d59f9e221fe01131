package cli

// repairFlags are those of the commands that look for damage, or mend it.
var repairFlags = map[string]flag{
	"allow-other-cluster":                {usage: "restore a snapshot of another cluster than the one on the hosts, whose keys are moved aside", typed: true},
	"allow-data-loss of cluster recover": {usage: "let --snapshot replace the hosts' data, or keep that although a snapshot is newer", typed: true},
	"rollback of cluster recover":        {usage: "abandon going back to a snapshot that is not restored yet, and resume the old members", typed: true},
	"force-new-cluster":                  {usage: "ignore other etcd clusters, and rebuild this member even if it works alone; on an etcd host, --snapshot then replaces its data", typed: true},
	"own-member":                         {usage: "save the data of this machine's member, even if it is stopped or etcd has split", typed: true},
	"rehearse":                           {usage: "only run the checks of the recovery, as hactl cluster recover does first; needs --snapshot or --dry-run", typed: true},
	"load-only":                          {usage: "stop when the SQL datastore has the snapshot; the same command without this flag goes on", typed: true},
	"prepared":                           {usage: "with --rehearse, also check the software of a machine that is not a node", typed: true},
	"replace-ca":                         {usage: "with --rehearse, hashes of the CAs that the hosts have or had; a snapshot with another CA is refused", typed: true},
	"stopping":                           {usage: "with --rehearse, addresses of control planes that will be stopped, and so may still answer", typed: true},
	"config of node repair":              {usage: "kubeadm configuration file for what the cluster cannot say, or - for standard input", typed: true},
	"diagnose":                           {usage: "also list the damage, as hactl node repair finds it, of a: host, load-balancer", typed: true},
	"dry-run of cluster repair":          {usage: "only show the damage and the plan", typed: true},
	"peer of node repair":                {usage: "addresses of the other control planes or etcd hosts, for when the endpoint is down", typed: true},
	"diagnose-objects":                   {usage: "look for the damage of the cluster's objects, but not for that of this node", typed: true},
	"scope":                              {usage: "repair only: host, load-balancer (a host with that role) or cluster (its objects)", typed: true},
	"skip-check of repair":               {usage: "do not prove at the end that pods work", typed: true},
	"software of node repair":            {usage: "versions for what is lost entirely, as NAME=VERSION: runc, flannel, kube-router", typed: true},
	"without":                            {usage: "addons that must stay away: coredns, kube-proxy, flannel", typed: true},
	"keep-data of node repair":           {usage: "rebuild neither the etcd member nor containerd's database", typed: true},
	"await-pods":                         {usage: "wait until all containers that were ready have restarted and are ready again", typed: true},
	"suspect": {
		usage: "after a failed check, restart hactl-flannel, hactl-network-policies, kube-proxy or coredns here, or try kubelet.service or containerd.service without their edits", typed: true,
	},
	"checked":               {usage: "do not run the check, because it has just passed", typed: true},
	"state of node changes": {usage: "add the whole present state to the JSON result", typed: true},
	"yes of node repair":    {usage: "repair without asking", short: "y", typed: true},
}
