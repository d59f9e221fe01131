package cli

// wipeFlags are those that decide what a host keeps when it leaves its cluster.
var wipeFlags = map[string]flag{
	"keep-data of reset":        {usage: "keep etcd's data and all backups, even if the other control planes work", typed: true},
	"begin of node wipe":        {usage: "only record that this host, which has this name, is being removed", typed: true},
	"spare of node wipe":        {usage: "with --begin, a file of yours that must stay; can be repeated", typed: true},
	"snapshot-dir of node wipe": {usage: "with --begin, a further directory with snapshots", typed: true},
	"etcd-cluster of node wipe": {usage: "ID of the etcd cluster that goes on; the data of others stays", typed: true},
	"created of node wipe":      {usage: "when the cluster was created; older data stays", typed: true},
	"room of node facts":        {usage: "also say how many bytes of snapshots fit into this directory", typed: true},
}
