package cli

import "time"

// drainFlags are those that decide what may happen to applications and their data.
var drainFlags = map[string]flag{
	"allow-data-loss": {
		usage: "remove hosts that have the only copy of a volume, without a separate confirmation", typed: true,
	},
	"allow-disruption": {
		usage: "evict pods even if their workloads go down, and do not wait for replacements; disruption budgets still hold", typed: true,
	},
	"allow-disruption of await-workloads": {usage: "do not wait, and forget the remembered drains", typed: true},
	"except": {
		usage: "exceptions for single workloads, such as 'db/postgres=ignore-budget ci=may-go-down,not-awaited'", typed: true,
	},
	"remember": {usage: "make later drains wait until the workloads of this node are back", typed: true},
	"drain-timeout of await-workloads": {
		usage: "how long to wait for the next pod to become ready", value: 5 * time.Minute, typed: true,
	},
	"dry-run of node drain": {usage: "only show what the drain would do to each workload", typed: true},
	"evict-unmanaged":       {usage: "also evict pods without a controller, which nothing creates again", typed: true},
	"leaving":               {usage: "names of nodes that are about to leave the cluster; all are cordoned first", typed: true},
	"powered-off of cluster": {
		usage: "confirm that the hosts of --lost are switched off, so that their volumes can move at once", typed: true,
	},
	"powered-off of node remove": {
		usage: "confirm that the machine is switched off or was reset, so that its volumes can move at once", typed: true,
	},
}
