# Written by hactl for the hardened profile. It keeps your changes until hactl reset.
apiVersion: apiserver.config.k8s.io/v1beta1
kind: AuthenticationConfiguration
anonymous:
  enabled: true
  conditions:
  # Probes and load balancers.
  - path: /healthz
  - path: /livez
  - path: /readyz
  # Nodes that join with a token.
  - path: /api/v1/namespaces/kube-public/configmaps/cluster-info
