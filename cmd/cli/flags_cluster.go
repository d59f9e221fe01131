package cli

import (
	"time"

	"github.com/hactl/hactl/config/release"
)

// clusterFlags are those that only hactl cluster has.
var clusterFlags = map[string]flag{
	"accept-new-host-keys":                  {usage: "trust and record the SSH key of a host that is not known yet; a changed key is always refused", typed: true},
	"adopt-kubelets":                        {usage: "in an upgrade, take over kubelets that came from packages, as hactl node adopt-kubelet does", typed: true},
	"allow-downgrade":                       {usage: "accept a plan that gives hosts a lower version of Kubernetes, hactl or other software, without a separate confirmation", typed: true},
	"arch of cloud-init":                    {usage: "architecture of the new machines: amd64 or arm64", value: "amd64", typed: true},
	"arch of cluster bundle":                {usage: "architectures of the hosts: amd64, arm64 or both", value: []string{"amd64"}, typed: true},
	"bundle":                                {usage: "file of hactl cluster bundle, from which the hosts get their software", typed: true},
	"client-name of cluster":                {usage: "name of the user in the kubeconfig and, if you set it, in the certificate; needs --org", value: "hactl-cluster-admin", typed: true},
	"config of cluster":                     {usage: "file with kubeadm's documents and a Hosts document, or - for standard input (default: $HACTL_CLUSTER_FILE, or else ./cluster.yaml)", typed: true},
	"context of cluster":                    {usage: "name of the context for --merge (default: clusterName or, without one, hactl- and the endpoint's host)", typed: true},
	"control-planes":                        {usage: "how many of the hosts, from the first, are control planes (default: 3 if there are that many, otherwise 1)", typed: true},
	"control-plane-endpoint of cluster new": {usage: "address of your own load balancer, or a DNS name for --virtual-ip", typed: true},
	"dry-run of cluster":                    {usage: "only show the plan, as hactl cluster plan does", typed: true},
	"name of cluster new":                   {usage: "name of the cluster, which cannot change later (default: kubernetes)", typed: true},
	"recipient of cluster new":              {usage: "age or SSH public key for which the hosts encrypt their snapshots", typed: true},
	"ssh-port":                              {usage: "SSH port of all hosts (default: that of your SSH configuration)", typed: true},
	"kubernetes-version of cluster new":     {usage: "exact version of Kubernetes (default: the newest patch release of v" + release.Default().Minor() + ")", typed: true},
	"merge of cluster":                      {usage: "add it to your own kubeconfig, instead of printing it", typed: true},
	"virtual-ip of cluster new":             {usage: "free address in the hosts' network for the control planes to share, such as 10.0.0.100/24", typed: true},
	"drain-timeout of cluster":              {usage: "how long to wait for the evicted pods of a node (default: 5m)", typed: true},
	"emulate of cluster":                    {usage: "stop the last minor upgrade while it can still be rolled back, before etcd and the kubelets", typed: true},
	"forget-old of cluster":                 {usage: "remove names that the file does not list, such as a previous endpoint, from the API servers' certificates, and previous ports from the load balancers", typed: true},
	"from of cluster bundle":                {usage: "version that the cluster has now, for an upgrade (default: that of the file)", typed: true},
	"follow":                                {usage: "go on showing new lines", short: "f", typed: true},
	"host of cluster diff":                  {usage: "names of the only nodes to compare (default: all)", typed: true},
	"lines":                                 {usage: "how many of the last lines to show", short: "n", value: 100, typed: true},
	"hactl-url":                             {usage: "address from which new machines download this build of hactl", typed: true},
	"limit":                                 {usage: "names of the only workers to contact (default: all)", typed: true},
	"lost":                                  {usage: "names of hosts that are gone for good or were reinstalled; the cluster gives them up, and those that are also absent are not contacted", typed: true},
	"no-snapshot":                           {usage: "upgrade without saving a snapshot first", typed: true},
	"node-binary":                           {usage: "Linux build of this version of hactl, for hosts that cannot run this one; can be repeated", typed: true},
	"org of cluster":                        {usage: "organizations in the certificate, which are the user's groups; '' for none", value: []string{"kubeadm:cluster-admins"}, typed: true},
	"recipient of cluster apply":            {usage: "age or SSH public key to encrypt the snapshot before an upgrade for", typed: true},
	"registry-mirror of cluster bundle":     {usage: "URL of a registry to take all images from (default: software.registryMirror, or else their own)", typed: true},
	"run of cluster reboot":                 {usage: "shell command to run on each host after its drain, such as a package upgrade", typed: true},
	"snapshot of cluster":                   {usage: "snapshot to recover from or to go back to: a file, a stored name, or latest", typed: true},
	"validity-period of cluster":            {usage: "validity period of the certificate", value: 24 * time.Hour, typed: true},
	"skip-check of cluster":                 {usage: "neither try the network between new hosts, nor check that pods work", typed: true},
	"yes of cluster":                        {usage: "run the plan without asking", short: "y", typed: true},
}
