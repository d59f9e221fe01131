package cli

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/config"
)

// flag describes a flag. Its type is that of the variable it is for.
type flag struct {
	usage string
	value any // the default; nil is the zero value
	// typed says that only the command line sets it, not the settings file or the
	// environment: the flag means something else to init and join, or they do not
	// have it.
	typed bool
	short string
}

// Descriptions has every flag of hactl, once. A key is the flag's name or, where
// its meaning depends on the command, "NAME of COMMAND".
var Descriptions = map[string]flag{
	"adopt":                                {usage: "keep the manual changes, even across upgrades", typed: true},
	"all of diff":                          {usage: "also show or revert adopted changes", typed: true},
	"drop":                                 {usage: "revert the manual changes, restarting components where needed", typed: true},
	"advertise-address":                    {usage: "address at which the other hosts and the API servers reach this host (default: that of the interface with the default route)"},
	"allow-deprecated-api":                 {usage: "accepted for compatibility with kubeadm; hactl reads every supported version without it"},
	"allow-dir":                            {usage: "directories outside --cert-dir that files may be written to", value: []string{config.KubernetesDir}, typed: true},
	"allow-dir of join":                    {usage: "directories outside the certificates directory to which downloaded certificates of an external etcd may be written", value: []string{config.KubernetesDir}, typed: true},
	"allow-existing-etcd-data":             {usage: "use an external etcd that already holds data; if the data belongs to another cluster, both clusters break", typed: true},
	"allow-experimental-api":               {usage: "accepted for compatibility with kubeadm; hactl reads every supported version without it"},
	"allow-outage":                         {usage: "restart components even if clients notice it, because no other control plane can serve them meanwhile", typed: true},
	"allow-outage of etcd defrag":          {usage: "defragment members even if clients notice it, because etcd has no quorum while one of them pauses", typed: true},
	"allow-experimental-upgrades":          {usage: "accepted for compatibility with kubeadm; name any version"},
	"allow-outage of node reboot":          {usage: "reboot even if etcd loses its quorum or no other API server is ready", typed: true},
	"allow-release-candidate-upgrades":     {usage: "accepted for compatibility with kubeadm; name any version"},
	"allow-missing-template-keys":          {usage: "accepted for compatibility with kubeadm; has no effect"},
	"api-balancer":                         {usage: "how workers reach the API servers: endpoint, or local, with a load balancer on each of them, so that they do not depend on the endpoint (default: that of the cluster, or endpoint)"},
	"apiserver-advertise-address":          {usage: "address at which the other nodes reach this node (default: that of the interface with the default route)"},
	"apiserver-advertise-address of certs": {usage: "address of that node's API server (default: that of this machine)"},
	"apiserver-bind-port":                  {usage: "port of this node's API server", value: config.DefaultBindPort},
	"apiserver-cert-extra-sans":            {usage: "additional names and addresses for the API server's certificate"},
	"apiserver-extra-args":                 {usage: "additional flags of kube-apiserver, as name=value; prefer apiServer.extraArgs in the configuration file"},
	"arch":                                 {usage: "architecture for --print-urls: amd64 or arm64 (default: that of this machine)", typed: true},
	"arch of cloud-init":                   {usage: "architecture of the new machines: amd64 or arm64", value: "amd64", typed: true},
	"arch of cluster bundle":               {usage: "architectures of the hosts: amd64, arm64 or both", value: []string{"amd64"}, typed: true},
	"balancer":                             {usage: "addresses of all hosts that can hold the virtual address, in the same order on each host; the first host holds it first"},
	"balancer of lb check":                 {usage: "addresses of the hosts that can hold ADDRESS; each host is checked separately"},
	"bind-port":                            {usage: "port to listen on (default: that of the endpoint, or 6443)"},
	"bind-port of lb agent":                {usage: "port of the loopback address to listen on (default: the one in use, or that of the API servers; on a control plane, the next one)", typed: true},
	"boot-id":                              {usage: "do nothing unless this is still the bootID that hactl node facts shows", typed: true},
	"bundle":                               {usage: "file of hactl cluster bundle, from which the hosts get their software", typed: true},
	"ca-cert-hash":                         {usage: "hash that the cluster's CA must have, as in the join command: sha256:…", typed: true},
	"ca-cert-hash of etcd credentials":     {usage: "hash that etcd's CA must have, as printed by the export: sha256:…", typed: true},
	"ca-cert-hash of lb check":             {usage: "hash of the cluster's CA, as in the join command: sha256:…"},
	"ca-file":                              {usage: "file with the cluster's CA (default: /etc/kubernetes/pki/ca.crt, or the CA in the kubeconfig)", typed: true},
	"cert-dir":                             {usage: "directory of the certificates", value: config.DefaultCertsDir},
	"cert-dir of certs":                    {usage: "directory of the node's certificates (default: from --config, from this node's API server, or /etc/kubernetes/pki)"},
	"cert-dir of certs generate-csr":       {usage: "directory of the certificates; overrides the one in --config", value: config.DefaultCertsDir},
	"cert-dir of reset":                    {usage: "directory of the certificates (default: from the node's files, or " + config.DefaultCertsDir + ")"},
	"cert-extra-sans":                      {usage: "additional names and addresses for this host's certificates"},
	"cert-extra-sans of etcd credentials":  {usage: "additional names and addresses for the certificates of --for-member"},
	"certificate-renewal":                  {usage: "renew the certificates of the control plane", value: true},
	"certificate-key":                      {usage: "key that encrypts the uploaded certificates, 64 hexadecimal digits; visible in the process list, prefer --certificate-key-file"},
	"certificate-key of join":              {usage: "key that decrypts the uploaded certificates; visible in the process list, prefer --certificate-key-file"},
	"certificate-key of token create":      {usage: "key of the uploaded certificates, for --print-join-command; visible in the process list, prefer --certificate-key-file", typed: true},
	"certificate-key-file":                 {usage: "file with the certificate key, or - for standard input"},
	"certificate-key-file of token create": {usage: "file with the certificate key, or - for standard input", typed: true},
	"check":                                {usage: "how HAProxy decides which API servers get connections: readyz, or tcp for a cluster that rejects requests without credentials", value: "readyz"},
	"cleanup-tmp-dir":                      {usage: "also empty " + config.KubernetesDir + "/tmp"},
	"client-name":                          {usage: "name of the user, which is the common name of the certificate", typed: true},
	"component-configs":                    {usage: "component configurations to print as well: KubeletConfiguration, KubeProxyConfiguration"},
	"checksum-file":                        {usage: "output of sha256sum for all release files, to trust instead of the published sums"},
	"config":                               {usage: "kubeadm configuration file, or - for standard input"},
	"config of apply":                      {usage: "kubeadm configuration file with the new settings, or - for standard input"},
	"config of lb":                         {usage: "kubeadm configuration file with the endpoint and the first control plane, or - for standard input"},
	"config of token create":               {usage: "kubeadm configuration file whose bootstrapTokens are created, or - for standard input"},
	"context-lines":                        {usage: "accepted for compatibility with kubeadm; has no effect", value: 3, short: "c"},
	"control-plane":                        {usage: "join as an additional control plane instead of a worker"},
	"control-plane of token create":        {usage: "upload the certificates and print the command that joins a control plane", typed: true},
	"control-plane-endpoint of recover":    {usage: "host or host:port of the load balancer in front of all control planes, with --snapshot (default: as in the snapshot)"},
	"control-plane-endpoint":               {usage: "host or host:port of the load balancer in front of all control planes"},
	"controller-manager-extra-args":        {usage: "additional flags of kube-controller-manager, as name=value; prefer controllerManager.extraArgs in the configuration file"},
	"cri-socket":                           {usage: "socket of the container runtime (default: detected)"},
	"cri-socket of etcd":                   {usage: "socket of the container runtime, for a static pod (default: detected)"},
	"csr-dir":                              {usage: "directory for new keys and signing requests for an external CA; the certificates in use do not change", typed: true},
	"data-dir":                             {usage: "directory of etcd's data, preferably on a disk of its own", value: config.DefaultEtcdDir, typed: true},
	"datastore":                            {usage: "where the API servers keep their data: etcd, sqlite (on a single control plane), postgres or mysql, for which kine must be installed (default: etcd)"},
	"datastore-cafile":                     {usage: "CA of the database server"},
	"datastore-certfile":                   {usage: "client certificate for the database server"},
	"datastore-endpoint":                   {usage: "database server and database, such as db.example.com:5432/kubernetes"},
	"datastore-keyfile":                    {usage: "private key of --datastore-certfile"},
	"datastore-password-file":              {usage: "file with the password of --datastore-user"},
	"datastore-user":                       {usage: "user of the database"},
	"description":                          {usage: "what the token is for", typed: true},
	"directory":                            {usage: "directory to write the files to, unencrypted, instead of an archive", typed: true},
	"directory of etcd snapshot":           {usage: "directory of the snapshots, or s3://BUCKET/PREFIX", value: etcd.SnapshotDir, typed: true},
	"discovery-file":                       {usage: "kubeconfig file with which to find the cluster, as a path or an https URL"},
	"discovery-token":                      {usage: "bootstrap token with which to verify the cluster"},
	"discovery-token-ca-cert-hash":         {usage: "hash of the cluster's CA: sha256:…"},
	"discovery-token-unsafe-skip-ca-verification": {usage: "trust the CA of any server that answers; anyone who knows the token can then impersonate the cluster"},
	"drain of upgrade":                            {usage: "with --kubelet: evict the pods of this node first, which deletes their emptyDir volumes", typed: true},
	"drain-timeout":                               {usage: "how long to wait for evicted pods to terminate", value: 5 * time.Minute, typed: true},
	"dry-run":                                     {usage: "show what would be done, without changing anything"},
	"emulate":                                     {usage: "emulate the current minor version, so that the upgrade can be rolled back until hactl upgrade finish"},
	"endpoint":                                    {usage: "address that clients connect to, as host or host:port (default: the control-plane endpoint from --config or from the cluster)"},
	"etcd-log":                                    {usage: "also read the term and index at which the log of etcd ends", typed: true},
	"from of cluster bundle":                      {usage: "version that the cluster has now, for an upgrade (default: that of the file)", typed: true},
	"hactl-url":                                   {usage: "address from which new machines download this build of hactl", typed: true},
	"holder":                                      {usage: "text that tells other operators who holds the lock", typed: true},
	"prefer-endpoint":                             {usage: "use the endpoint, the API server of this node, as long as it works"},
	"endpoint of lb agent run":                    {usage: "address through which this node has joined, as host:port; it is the last resort", typed: true},
	"etcd-cafile":                                 {usage: "CA of the external etcd (default: etcd/ca.crt below --cert-dir)"},
	"etcd-cafile of datastore":                    {usage: "CA of the datastore (default: that of this node's API server)", typed: true},
	"etcd-certfile":                               {usage: "client certificate for the external etcd (default: apiserver-etcd-client.crt below --cert-dir)"},
	"etcd-certfile of datastore":                  {usage: "client certificate for the datastore (default: that of this node's API server)", typed: true},
	"etcd-endpoints":                              {usage: "client URLs of an external etcd, such as https://10.0.0.31:2379,https://10.0.0.32:2379"},
	"etcd-endpoints of datastore":                 {usage: "client URLs of the datastore (default: that of this node's API server)", typed: true},
	"etcd-keyfile":                                {usage: "private key of --etcd-certfile (default: apiserver-etcd-client.key below --cert-dir)"},
	"etcd-keyfile of datastore":                   {usage: "private key of --etcd-certfile", typed: true},
	"etcd-upgrade":                                {usage: "upgrade etcd, too", value: true},
	"exact":                                       {usage: "drop names of the old certificates that the configuration does not have", typed: true},
	"external-ca":                                 {usage: "accept CAs without their keys, for a CA that is managed elsewhere", typed: true},
	"failover":                                    {usage: "measure for this long how long clients are cut off, while you switch something off", typed: true},
	"feature-gates":                               {usage: "feature gates, as name=true,name=false"},
	"file":                                        {usage: "archive to write", value: exportedFile, typed: true},
	"file of etcd credentials":                    {usage: "archive to write", value: exportedCredentials, typed: true},
	"for-member":                                  {usage: "host that will join, as NAME=ADDRESS", typed: true},
	"force of etcd defrag":                        {usage: "also defragment members that would shrink by less than 30%", typed: true},
	"force of etcd member replace":                {usage: "replace a member even if it is healthy", typed: true},
	"force of etcd remove":                        {usage: "remove a member that is running: its etcd stops, and API servers lose its endpoint", typed: true},
	"force of lb install":                         {usage: "replace a configuration file that hactl did not write; its settings no longer apply, and a copy is kept", typed: true},
	"force of node remove":                        {usage: "remove a node that is running: its pods keep running, and its API server loses its etcd member", typed: true},
	"force of reset":                              {usage: "do not ask, and continue even if etcd may lose its quorum or its last data, or keep a dead member (the data is moved aside, not deleted), or if containers may keep running", typed: true, short: "f"},
	"forget-identity":                             {usage: "also remove the identity of this machine, without which it cannot join again under its name until its node is removed", typed: true},
	"forget-old":                                  {usage: "remove the name of the previous endpoint from the certificates; refused while a node may still use it", typed: true},
	"force of upgrade":                            {usage: "upgrade even if preflight reports unsupported version skew", typed: true, short: "f"},
	"from":                                        {usage: "directory with certificates that an external CA signed for the requests of --csr-dir", typed: true},
	"from of node set-address":                    {usage: "the address that was lost (default: that of this control plane)", typed: true},
	"groups":                                      {usage: "groups of the nodes and users that authenticate with the token", value: []string{config.NodeGroup}, typed: true},
	"identity":                                    {usage: "file with an age private key, or - for standard input", typed: true},
	"ignore-preflight-errors":                     {usage: "preflight checks whose failures are reported as warnings; all for every check"},
	"image-repository":                            {usage: "repository to pull images from", value: config.DefaultImageRepository},
	"image-repository of etcd":                    {usage: "repository to pull the image of a static pod from", value: config.DefaultImageRepository},
	"include-extra-files":                         {usage: "include the files that the control plane's settings refer to"},
	"interface":                                   {usage: "network interface of the virtual address (default: the one whose network contains it)"},
	"every":                                       {usage: "time between two snapshots of the cluster, from 1h to 720h", value: 24 * time.Hour, typed: true},
	"keep":                                        {usage: "how many snapshots of this node to keep", value: 5, typed: true},
	"kubeconfig":                                  {usage: "kubeconfig file of an administrator (default: /etc/kubernetes/super-admin.conf or admin.conf)"},
	"kubeconfig of config":                        {usage: "accepted for scripts written for kubeadm; only config print cluster uses it", typed: true},
	"kubeconfig of kubeconfig user":               {usage: "kubeconfig file with which to read the cluster's configuration if --config is not set", value: adminConf},
	"kubeconfig of lb":                            {usage: "kubeconfig file with which to ask a running cluster for its API servers; it only needs to read one EndpointSlice"},
	"kubeconfig of lb check":                      {usage: "kubeconfig file with which to ask the cluster for its API servers (default: " + adminConf + ", if it exists)"},
	"kubeconfig of node remove":                   {usage: "kubeconfig file of an administrator (default: " + adminConf + ", through this node's API server if it answers)"},
	"kubeconfig of reset":                         {usage: "kubeconfig file of an administrator (default: " + adminConf + ")"},
	"kubeconfig of token":                         {usage: "kubeconfig file of an administrator (default: $KUBECONFIG or ~/.kube/config, else " + adminConf + ")"},
	"kubeconfig of upgrade":                       {usage: "kubeconfig file of an administrator (default: " + adminConf + ", through this node's API server if it answers)"},
	"kubeconfig-dir":                              {usage: "directory to write the kubeconfig files to (default: /etc/kubernetes)"},
	"kubeconfig-dir of certs generate-csr":        {usage: "directory of the kubeconfig files", value: config.KubernetesDir},
	"kubelet of upgrade":                          {usage: "restart the kubelet, so that the newly installed one runs", typed: true},
	"kubernetes-version of node prepare":          {usage: "version of Kubernetes (default: that of the installed kubelet, or stable-1)"},
	"kubernetes-version":                          {usage: "Kubernetes version, or a label such as stable-1", value: config.DefaultVersion},
	"local":                                       {usage: "do not ask the servers of other nodes", typed: true},
	"metrics-dir":                                 {usage: "directory for a file with metrics, which node-exporter reads (--collector.textfile.directory)", typed: true},
	"new-config":                                  {usage: "file to write (default: standard output)"},
	"mirror":                                      {usage: "URL or directory with the release files, each below its host name and path (default: the projects' own servers)"},
	"node-name":                                   {usage: "name of this node (default: the host name)"},
	"node-name of certs":                          {usage: "name of the node that the certificates are for (default: that of this machine)"},
	"node-name of etcd":                           {usage: "name of this host (default: the host name)"},
	"old-config":                                  {usage: "file to read, or - for standard input"},
	"once":                                        {usage: "update the list once, then exit", typed: true},
	"org":                                         {usage: "organizations in the certificate, which are the user's groups", typed: true},
	"output":                                      {usage: "output format: text, json or yaml", value: "text", short: "o"},
	"own-server":                                  {usage: "this host's API server, as name=address:port; set when HAProxy and Keepalived are part of a control plane (--virtual-ip)", typed: true},
	"passphrase-file":                             {usage: "file with the passphrase, or - for standard input", typed: true},
	"past":                                        {usage: "renew only certificates that are past this share of their lifetime, such as 70%", typed: true},
	"patches":                                     {usage: "directory with patches for what hactl writes, in files target[suffix][+type].yaml, such as kube-apiserver0+merge.yaml"},
	"plain":                                       {usage: "do not encrypt the snapshot; anyone who can read it controls the cluster", typed: true},
	"pod-network":                                 {usage: "pod network to install: flannel, which uses 10.244.0.0/16 unless a pod subnet is set (default: none)"},
	"pod-network-cidr":                            {usage: "address range of the pods; each node gets a part of it"},
	"print-config":                                {usage: "accepted for compatibility with kubeadm; to see the configuration: hactl config print cluster"},
	"print-join-command":                          {usage: "print the command that joins a node instead of the token", typed: true},
	"prepare":                                     {usage: "first install what this machine lacks, as hactl node prepare does"},
	"print-manifest":                              {usage: "print the manifest of the addon, without changing anything"},
	"priority":                                    {usage: "this host's priority for the virtual address, different on each host (default: by the position in --balancer, or by --state)", typed: true},
	"recipient":                                   {usage: "age or SSH public key to encrypt the archive for", typed: true},
	"recipients-file":                             {usage: "file with age or SSH public keys, one per line", typed: true},
	"registry-mirror of cluster bundle":           {usage: "URL of a registry to take all images from (default: software.registryMirror, or else their own)", typed: true},
	"rootfs":                                      {usage: "directory to use as the root of all paths, such as that of the host in a container", typed: true},
	"print-urls":                                  {usage: "only list the release files that a mirror must have", typed: true},
	"registry-mirror":                             {usage: "URL of a registry that containerd asks first for every image"},
	"renew-certs":                                 {usage: "renew the certificates of each node before they expire, with a timer; nodes that join the cluster do so too"},
	"router-id":                                   {usage: "number of the hosts' VRRP group, 1 to 255: the same on all hosts, and not used by another group in the network", value: config.DefaultRouterID},
	"run of node reboot":                          {usage: "shell command to run after the drain; if it fails, there is no reboot", typed: true},
	"runtime":                                     {usage: "static-pod, under a kubelet without a cluster, or systemd, for an installed etcd (default: systemd if etcd is installed)", typed: true},
	"s3-ca-file":                                  {usage: "file with the CA of the S3 storage (default: the CAs of this machine)"},
	"s3-credentials-file":                         {usage: "file with the credentials for the S3 storage, in the format of AWS and with mode 0600 (default: $AWS_ACCESS_KEY_ID and $AWS_SECRET_ACCESS_KEY, or ~/.aws/credentials)"},
	"s3-endpoint":                                 {usage: "URL of the S3 storage, such as https://s3.example.com:9000 (default: AWS)"},
	"s3-region":                                   {usage: "region of the bucket (default: detected)"},
	"scheduler-extra-args":                        {usage: "additional flags of kube-scheduler, as name=value; prefer scheduler.extraArgs in the configuration file"},
	"server":                                      {usage: "an API server, as name=address:port; can be repeated", typed: true},
	"server of lb check":                          {usage: "an API server that must be reachable through ADDRESS, as name=address:port; can be repeated", typed: true},
	"replace-kubelet of upgrade":                  {usage: "with --kubelet: first download the kubelet and kubectl, and replace those in /usr/local/bin", typed: true},
	"replace-kubelet":                             {usage: "replace a kubelet and kubectl of another version in /usr/local/bin; the running kubelet is not restarted", typed: true},
	"role":                                        {usage: "what this machine will be: control-plane, worker, etcd or load-balancer", value: "control-plane", typed: true},
	"service-cidr":                                {usage: "address range of the Services", value: "10.96.0.0/12"},
	"service-dns-domain":                          {usage: "DNS domain of the Services", value: "cluster.local"},
	"allow-weak-shared-secret":                    {usage: "accept a shared secret that can be guessed; anyone who guesses it controls the cluster"},
	"shared of token generate":                    {usage: "generate a secret with which all nodes join, for --shared-secret-file", typed: true},
	"shared":                                      {usage: "select the shared secret; there is nothing else to select", value: true, typed: true},
	"shared-secret-file":                          {usage: "file with the secret with which all nodes join, instead of tokens, hashes and keys, or - for standard input"},
	"shared-secret-file of token rotate":          {usage: "file with the new secret, or - for standard input (default: generate one and print it)", typed: true},
	"shared-secret-ttl":                           {usage: "how long nodes can join with the shared secret; 0 means that it never expires", value: config.DefaultTokenTTL},
	"skip-drain of node reboot":                   {usage: "do not cordon the node or evict its pods", typed: true},
	"timeout of node resume":                      {usage: "how long to wait until the machine serves again", value: 5 * time.Minute, typed: true},
	"ttl of cloud-init":                           {usage: "how long machines can join with this user data", value: 2 * time.Hour, typed: true},
	"workers-only":                                {usage: "print only a secret with which workers can join, but no control planes", typed: true},
	"show-managed-fields":                         {usage: "accepted for compatibility with kubeadm; has no effect"},
	"skip-certificate-key-print":                  {usage: "do not show the certificate key, neither in the text nor in JSON nor in the join command"},
	"skip-phases":                                 {usage: "phases to skip, such as preflight"},
	"skip-phases of lb install":                   {usage: "phases to skip, such as preflight", typed: true},
	"skip-phases of node prepare":                 {usage: "phases to skip, such as swap", typed: true},
	"skip-token-print":                            {usage: "do not show the bootstrap token"},
	"state":                                       {usage: "MASTER on one host and BACKUP on the others (default: by the position in --balancer, or by --priority)", typed: true},
	"sync":                                        {usage: "also install a unit that keeps the list of API servers up to date; requires --kubeconfig", typed: true},
	"tls-bootstrap-token":                         {usage: "bootstrap token with which the kubelet authenticates (default: --token)"},
	"to of datastore":                             {usage: "the new datastore: etcd", typed: true},
	"token":                                       {usage: "bootstrap token with which other nodes join (default: generated)"},
	"token of join":                               {usage: "bootstrap token, for discovery and for the kubelet; visible in the process list, prefer --token-file"},
	"token of kubeconfig user":                    {usage: "token to authenticate with instead of a certificate, or - for standard input", typed: true},
	"token-file":                                  {usage: "file with the bootstrap token, or - for standard input"},
	"token-ttl":                                   {usage: "lifetime of the token; 0 means that it never expires", value: config.DefaultTokenTTL},
	"ttl":                                         {usage: "lifetime of the token; 0 means that it never expires", value: config.DefaultTokenTTL, typed: true},
	"unicast":                                     {usage: "let the hosts send VRRP messages to each other only, for networks without multicast"},
	"upload-certs":                                {usage: "store the encrypted certificates in the cluster for two hours, so that further control planes can join; the result, also in JSON, then contains the key that decrypts them"},
	"usages":                                      {usage: "what the token can be used for", value: []string{"signing", "authentication"}, typed: true},
	"v":                                           {usage: "accepted for scripts written for kubeadm; has no effect, because everything that is done is shown", short: "v"},
	"validity-period":                             {usage: "validity period of the certificate", value: year, typed: true},
	"verify-every":                                {usage: "rehearse a restore of every Nth snapshot; 0 means never", value: 7, typed: true},
	"virtual-ip":                                  {usage: "virtual address of the control planes, such as 10.0.0.100/24, for which they run HAProxy and Keepalived: the address of --control-plane-endpoint, with another port than the API servers'"},
	"virtual-ip of lb":                            {usage: "virtual address with the length of its network's prefix, such as 10.0.0.100/24 (default: the endpoint, if it is an address)"},
	"virtual-ip-interface":                        {usage: "network interface of the virtual address on this node (default: the one whose network contains it)"},
	"virtual-ip-unicast":                          {usage: "let the control planes send VRRP messages to each other only, for networks without multicast"},
	"virtual-router-id":                           {usage: "number of the control planes' VRRP group, 1 to 255, not used by another group in the network (default: 51)"},
	"vmodule":                                     {usage: "accepted for scripts written for kubeadm; has no effect", typed: true},
	"within":                                      {usage: "exit with code 1 if a certificate expires within this time, such as 30d or 12h, or has expired", typed: true},
	"with-node-id":                                {usage: "append the identity of this machine to its name, as in web-1a2b3c4d, so that no other machine has the same; it stays the same after a reset"},
	"yes":                                         {usage: "accepted for compatibility with kubeadm; hactl does not ask", short: "y"},
	"snapshot":                                    {usage: "snapshot to recover the cluster from, on a machine without a cluster", typed: true},
	"yes of node stop":                            {usage: "accept that etcd may lose its quorum", short: "y", typed: true},
	"yes of recover":                              {usage: "do not ask: the other members of etcd are lost, or may be given up", typed: true, short: "y"},
	"yes of reset":                                {usage: "do not ask; unlike with --force, an unsafe reset is still refused", short: "y", typed: true},

	// hactl cluster
	"accept-new-host-keys":       {usage: "trust and record the SSH key of a host that is not known yet; a changed key is always refused", typed: true},
	"booted-before":              {usage: "reboot only hosts that booted before this time, in RFC 3339 (default: now)", typed: true},
	"client-name of cluster":     {usage: "name of the user, which is the common name of the certificate", value: "hactl-cluster-admin", typed: true},
	"config of cluster":          {usage: "file with kubeadm's documents and a Hosts document, or - for standard input", typed: true},
	"emulate of cluster":         {usage: "stop the last minor upgrade while it can still be rolled back, before etcd and the kubelets", typed: true},
	"exit-code":                  {usage: "exit with code 1 if the plan has steps", typed: true},
	"forget-old of cluster":      {usage: "remove names that the file does not list, such as a previous endpoint, from the API servers' certificates", typed: true},
	"if-needed":                  {usage: "reboot only hosts whose package manager asks for it", typed: true},
	"limit":                      {usage: "names of the only workers to contact (default: all)", typed: true},
	"lost":                       {usage: "names of hosts that are gone for good or were reinstalled; the cluster gives them up", typed: true},
	"no-snapshot":                {usage: "upgrade without saving a snapshot first", typed: true},
	"node-binary":                {usage: "Linux build of this version of hactl, for hosts that cannot run this one; can be repeated", typed: true},
	"org of cluster":             {usage: "organizations in the certificate, which are the user's groups", value: []string{"kubeadm:cluster-admins"}, typed: true},
	"recipient of cluster apply": {usage: "age or SSH public key for the snapshot before an upgrade", typed: true},
	"run of cluster reboot":      {usage: "shell command to run on each host after its drain, such as a package upgrade", typed: true},
	"snapshot of cluster":        {usage: "local snapshot to recover from if no control plane has data", typed: true},
	"ssh-config":                 {usage: "configuration file of OpenSSH (default: the user's)", typed: true},
	"sudo-password-file":         {usage: "file with the password for sudo on the hosts, or - for standard input", typed: true},
	"validity-period of cluster": {usage: "validity period of the certificate", value: 24 * time.Hour, typed: true},
	"yes of cluster":             {usage: "run the plan without asking", short: "y", typed: true},
}

// Vars are the variables of flags, by the keys of descriptions.
type Vars map[string]any

// typedOnly is the annotation of flags that only the command line sets.
const typedOnly = "typed-only"

// Describe adds flags to a set.
func Describe(s *pflag.FlagSet, variables Vars) {
	for key, variable := range variables {
		f, ok := Descriptions[key]
		if !ok {
			panic("flag " + key + " is not described")
		}
		name, _, _ := strings.Cut(key, " of ")
		switch v := variable.(type) {
		case *string:
			s.StringVarP(v, name, f.short, value[string](f), f.usage)
		case *config.Secret:
			s.StringVarP((*string)(v), name, f.short, "", f.usage)
		case *[]string:
			s.StringSliceVarP(v, name, f.short, value[[]string](f), f.usage)
		case *bool:
			s.BoolVarP(v, name, f.short, value[bool](f), f.usage)
		case *int:
			s.IntVarP(v, name, f.short, value[int](f), f.usage)
		case *uint16:
			s.Uint16VarP(v, name, f.short, value[uint16](f), f.usage)
		case *time.Duration:
			s.DurationVarP(v, name, f.short, value[time.Duration](f), f.usage)
		default:
			panic(fmt.Sprintf("--%s: flags of type %T are not supported", name, v))
		}
		if f.typed {
			s.Lookup(name).Annotations = map[string][]string{typedOnly: {"yes"}}
		}
	}
}

func value[T any](f flag) T {
	v, _ := f.value.(T)
	return v
}

// Required adds a flag that must be set, on the command line or as a setting.
func Required(c *cobra.Command, value *string, flag string) {
	Describe(c.Flags(), Vars{flag: value})
	c.PreRunE = func(*cobra.Command, []string) error {
		if name, _, _ := strings.Cut(flag, " of "); *value == "" {
			return Usage("--"+name+" is missing", "see: "+c.CommandPath()+" --help")
		}
		return nil
	}
}

// withConfig are the flags that are allowed together with --config (kubeadm v1.37,
// apis/kubeadm/validation/validation.go).
var withConfig = []string{
	"allow-dir", "config", "ignore-preflight-errors", "dry-run", "kubeconfig", "node-name", "kubeconfig-dir", "upload-certs",
	"print-manifest", "output", "print-join-command", "skip-phases", "skip-token-print", "skip-certificate-key-print", "certificate-key-file",
	"shared-secret-file", "shared-secret-ttl", "allow-weak-shared-secret",
	"prepare", "mirror", "registry-mirror", "checksum-file", "pod-network",
	"allow-missing-template-keys", "show-managed-fields", "rootfs", "v", "vmodule",
}

// ofRun reports whether a flag is about the run and not about the node or the
// cluster: no file has a setting for it, and phases without it do not need it.
func ofRun(flag string) bool {
	return flag == AllowEtcdData || flag != "node-name" && slices.Contains(withConfig, flag)
}

// Secret reports whether the value of a flag is a secret.
func Secret(flag string) bool {
	return slices.Contains([]string{"token", "certificate-key", "discovery-token", "tls-bootstrap-token"}, flag)
}

// FlagOf maps the path of a setting in a file to the flag that sets it.
var FlagOf = map[string]string{
	"apiBalancer":                                       "--api-balancer",
	"bootstrapTokens[0].token":                          "--token",
	"bootstrapTokens[0].ttl":                            "--token-ttl",
	"certificateKey":                                    "--certificate-key",
	"certificatesDir":                                   "--cert-dir",
	"controlPlane.certificateKey":                       "--certificate-key",
	"controlPlane.localAPIEndpoint.advertiseAddress":    "--apiserver-advertise-address",
	"controlPlaneEndpoint":                              "--control-plane-endpoint",
	"criSocket":                                         "--cri-socket",
	"datastore.caFile":                                  "--datastore-cafile",
	"datastore.certFile":                                "--datastore-certfile",
	"datastore.endpoint":                                "--datastore-endpoint",
	"datastore.keyFile":                                 "--datastore-keyfile",
	"datastore.passwordFile":                            "--datastore-password-file",
	"datastore.type":                                    "--datastore",
	"datastore.user":                                    "--datastore-user",
	"discovery":                                         "the command",
	"discovery.bootstrapToken.apiServerEndpoint":        "the API server's endpoint",
	"discovery.bootstrapToken.caCertHashes":             "--discovery-token-ca-cert-hash",
	"discovery.bootstrapToken.token":                    "--token",
	"discovery.bootstrapToken.unsafeSkipCAVerification": "--discovery-token-unsafe-skip-ca-verification",
	"discovery.file":                                    "--discovery-file",
	"discovery.file.kubeConfigPath":                     "--discovery-file",
	"discovery.tlsBootstrapToken":                       "--tls-bootstrap-token",
	"ignorePreflightErrors":                             "--ignore-preflight-errors",
	"kubernetesVersion":                                 "--kubernetes-version",
	"loadBalancer.interface":                            "--virtual-ip-interface",
	"loadBalancer.routerID":                             "--virtual-router-id",
	"loadBalancer.virtualIP":                            "--virtual-ip",
	"localAPIEndpoint.advertiseAddress":                 "--apiserver-advertise-address",
	"networking.dnsDomain":                              "--service-dns-domain",
	"networking.podSubnet":                              "--pod-network-cidr",
	"networking.serviceSubnet":                          "--service-cidr",
	"nodeRegistration.criSocket":                        "--cri-socket",
	"nodeRegistration.name":                             "--node-name",
}

const exportedFile = "hactl-certs.age"

const exportedCredentials = "hactl-etcd.age"

const year = 365 * 24 * time.Hour
