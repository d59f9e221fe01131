# Drain checks for storage and databases. Copy those that you need, and correct their namespaces and names.
# Each takes kubectl's output into a variable first, so that a failing kubectl fails the check.
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.37.4
---
apiVersion: hactl.io/v1alpha1
kind: HighAvailability
secretsEncryption: true
---
apiVersion: hactl.io/v1alpha1
kind: Hosts
podNetwork: flannel
hosts:
- {name: cp-1, address: 10.0.0.11, role: control-plane}
- {name: worker-1, address: 10.0.0.21, labels: {pool: storage}}
- {name: worker-2, address: 10.0.0.22, labels: {pool: storage}}
- {name: worker-3, address: 10.0.0.23, labels: {pool: storage}}
drainChecks:
# Tested with Patroni 3.0 and synchronous_mode. A standby is Ready before it is synchronous, and until
# then Patroni does not promote it.
- name: patroni
  timeout: 10m
  check: |
    namespace=default
    pods=$(kubectl -n $namespace get pods -l cluster-name=postgres -o jsonpath='{.items[*].metadata.name}')
    has() {
      for pod in $pods; do
        kubectl get --raw "/api/v1/namespaces/$namespace/pods/$pod:8008/proxy/$1" >/dev/null 2>&1 && return
      done
      echo "no pod answers as $1"
      exit 1
    }
    has primary
    has synchronous
# Not tested, only read from Longhorn's API. It does not know the state of a detached volume.
- name: longhorn
  selector: pool=storage
  timeout: 2h
  check: |
    volumes=$(kubectl get volumes.longhorn.io -A --no-headers -o custom-columns=:.metadata.name,:.status.state,:.status.robustness)
    echo "$volumes" | awk 'NF && $3 != "healthy" && $2 $3 != "detachedunknown" {print; bad = 1} END {exit bad}'
# Not tested, only read from the manuals of Rook and Ceph. It needs Rook's toolbox.
- name: rook
  selector: pool=storage
  timeout: 2h
  check: |
    groups=$(kubectl -n rook-ceph exec deploy/rook-ceph-tools -- ceph pg stat)
    echo "$groups"
    echo "$groups" | grep -Eq '^[0-9]+ pgs: ([0-9]+ active\+clean(\+scrubbing|\+deep|\+snaptrim|\+snaptrim_wait)*(, )?)+;'
# Not tested, only read from CloudNativePG's API. All instances are ready or hibernated, and no switchover is under way.
- name: cloudnativepg
  check: |
    columns=:.metadata.name,:.spec.instances,:.status.readyInstances,:.status.currentPrimary,:.status.targetPrimary
    columns=$columns,':.metadata.annotations.cnpg\.io/hibernation'
    clusters=$(kubectl get clusters.postgresql.cnpg.io -A --no-headers -o custom-columns="$columns")
    echo "$clusters" | awk 'NF && $6 != "on" && ($2 != $3 || $4 != $5) {print; bad = 1} END {exit bad}'
