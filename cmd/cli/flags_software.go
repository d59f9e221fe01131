package cli

import "time"

// softwareFlags are those of the commands that install, update and configure software.
var softwareFlags = map[string]flag{
	"etcd-arg":                      {usage: "further flag of etcd, as NAME=VALUE; can be repeated. A member that joins gets the quota of the others by itself", typed: true},
	"config of node configure":      {usage: "file with the settings in YAML or JSON, or - for standard input", typed: true},
	"flannel-version":               {usage: "version of flannel for --pod-network (default: the one that hactl was tested with)"},
	"if-unavailable":                {usage: "change flannel only if this node cannot get the image that the cluster has", typed: true},
	"max-unavailable":               {usage: "how many nodes get a new flannel or kube-router at once, after the first", value: 1, typed: true},
	"namespace":                     {usage: "namespace of the release, which is created if it is missing", typed: true},
	"allow-downgrade of node chart": {usage: "roll a failed upgrade back even to another version of the chart", typed: true},
	"no-wait":                       {usage: "do not wait until the release is ready", typed: true},
	"open-port":                     {usage: "further ports for --open-firewall to open on a node, such as 4789/udp"},
	"rollback-to":                   {usage: "go back to this revision of the release, in place of an upgrade", value: 0, typed: true},
	"timeout of check pod-network":  {usage: "how long to wait for the pods of the pod network", value: 5 * time.Minute, typed: true},
	"origin":                        {usage: "where the archive is from, which identifies the release together with its values (default: its digest)", typed: true},
	"rollback of node update":       {usage: "bring back the binaries from before the last update; with versions, only if one of them is installed", typed: true},
	"fallback of images pull":       {usage: "image to take if the first of --image cannot be had", typed: true},
	"fallback of etcd upgrade":      {usage: "earlier patch release to take if VERSION cannot be downloaded; the member never goes back to it", typed: true},
	"skip-drain of node update":     {usage: "do not drain the node for another minor version", typed: true},
	"software":                      {usage: "other versions than the defaults, as NAME=VERSION, of containerd, runc and cni-plugins"},
	"software of node facts":        {usage: "also show the versions of containerd, runc and the CNI plugins", typed: true},
	"take-over":                     {usage: "accept a plan that takes releases or objects from another tool, without a separate confirmation", typed: true},
	"timeout of node chart":         {usage: "how long to wait until the release is ready", value: 5 * time.Minute, typed: true},
	"values":                        {usage: "file with the chart's values, or - for standard input", typed: true},

	"route-to-pods-from": {
		usage: "addresses or ranges outside the cluster that may route to flannel's pods and to ClusterIPs (default: none)",
	},
	"route-to-pods-from of node update": {
		usage: "addresses or ranges outside the cluster that may route to pods and ClusterIPs, or none", typed: true,
	},
}
