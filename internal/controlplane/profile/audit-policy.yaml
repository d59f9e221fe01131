# Written by hactl for the hardened profile. It keeps your changes until hactl reset.
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
omitManagedFields: true
rules:
# Every access to credentials, without their content.
- level: Metadata
  resources:
  - resources: [secrets, serviceaccounts/token]
  - group: authentication.k8s.io
    resources: [tokenreviews]
# Health checks, heartbeats, events and polling would crowd out the rest.
- level: None
  nonResourceURLs: ["/healthz*", "/livez*", "/readyz*", /version]
- level: None
  verbs: [get, update]
  namespaces: [kube-system, kube-node-lease]
  resources:
  - group: coordination.k8s.io
    resources: [leases]
- level: None
  verbs: [create, update, patch]
  resources:
  - resources: [events]
  - group: events.k8s.io
- level: None
  verbs: [get, list, watch]
  users: ["system:apiserver", "system:kube-scheduler", "system:kube-controller-manager"]
- level: None
  verbs: [get, list]
  users: [kubernetes-admin] # hactl-node-approver.service
  resources:
  - resources: [configmaps]
    resourceNames: [hactl-config, hactl-node-identities, hactl-node-addresses]
  - group: certificates.k8s.io
    resources: [certificatesigningrequests]
  - group: rbac.authorization.k8s.io
    resources: [clusterrolebindings]
    resourceNames: ["kubeadm:node-autoapprove-bootstrap"]
# Changes of who may do what, with their content.
- level: Request
  verbs: [create, update, patch, delete, deletecollection]
  resources:
  - group: rbac.authorization.k8s.io
  - group: admissionregistration.k8s.io
  - group: certificates.k8s.io
- level: Metadata
