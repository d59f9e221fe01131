package advice

import "strings"

// Fields has, by the name of a node command's flag, the field of the cluster's file that takes its place.
var Fields = map[string]string{
	"advertise-address":           "hosts[].address",
	"apiserver-advertise-address": "hosts[].address",
	"apiserver-bind-port":         "localAPIEndpoint.bindPort",
	"apiserver-cert-extra-sans":   "apiServer.certSANs",
	"cert-dir":                    "certificatesDir",
	"checksum-file":               "software.checksumFile",
	"control-plane-endpoint":      "controlPlaneEndpoint",
	"cri-socket":                  "hosts[].nodeRegistration.criSocket",
	"every":                       "snapshots.every",
	"except":                      "drainExceptions",
	"ignore-preflight-errors":     "hosts[].nodeRegistration.ignorePreflightErrors",
	"image-repository":            "imageRepository",
	"keep":                        "snapshots.keep",
	"kube-router-version":         "software.kubeRouter",
	"kubernetes-version":          "kubernetesVersion",
	"metrics-dir":                 "metricsDir",
	"mirror":                      "software.mirror",
	"network-policies":            "networkPolicies",
	"node-name":                   "hosts[].name",
	"open-firewall":               "openFirewall",
	"open-port":                   "ports",
	"patches":                     "patches.directory",
	"pod-network":                 "podNetwork",
	"pod-network-cidr":            "networking.podSubnet",
	"registry-mirror":             "software.registryMirror",
	"route-to-pods-from":          "routeToPodsFrom",
	"router-id":                   "keepalived.routerID",
	"s3-ca-file":                  "snapshots.s3.caFile",
	"s3-credentials-file":         "snapshots.s3.credentialsFile",
	"s3-endpoint":                 "snapshots.s3.endpoint",
	"s3-region":                   "snapshots.s3.region",
	"unicast":                     "keepalived.unicast",
	"verify-every":                "snapshots.verifyEvery",
	"virtual-ip":                  "virtualIP",
	"virtual-ip-interface":        "loadBalancer.interface",
	"virtual-ip-unicast":          "loadBalancer.unicast",
	"virtual-router-id":           "loadBalancer.routerID",
}

// procedures has the section of the manual for a flag that no field replaces, but whose advice must stay: it is the
// only one that keeps the data.
var procedures = strings.NewReplacer(
	": --allow-existing-etcd-data", ": hactl help recovery.md if-etcd-or-the-database-has-survived",
)

// listFields are those of the Fields whose value is a list.
var listFields = strings.Fields("apiserver-cert-extra-sans ignore-preflight-errors open-port")

// nodeOnly are the flags that neither the file nor a cluster command can give to a node command.
var nodeOnly = strings.Fields(`
	allow-dir allow-existing-etcd-data allow-weak-shared-secret balancer bind-port ca-file certificate-key check cleanup-tmp-dir
	continue control-plane csr-dir data-dir directory discovery-file discovery-token-ca-cert-hash
	discovery-token-unsafe-skip-ca-verification drain endpoint etcd-arg etcd-endpoints etcd-upgrade exact external-ca fallback file
	for-member force-new-cluster forget-identity if-unavailable include-extra-files key-file kubeconfig kubelet load-only
	max-unavailable move-etcd moves origin own-member own-server peer postpone-network-policies prepare priority replace-kubelet role
	restart-proxy rollback-to runtime scope server shared-secret-file shared-secret-ttl skip-kubelets skip-phases software state
	suspect sync tls-bootstrap-token token token-file upload-certs usages values with-node-id without`)

// seldomShared are flags of node commands that only one cluster command has, too.
var seldomShared = strings.Fields("force from timeout")

// alsoOfComponents are flags that etcd or a component of Kubernetes has, too.
var alsoOfComponents = strings.Fields("advertise-address cert-dir data-dir kubeconfig")
