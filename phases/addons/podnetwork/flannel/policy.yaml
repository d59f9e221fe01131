# flanneld announces its node through nodes/status, and RBAC cannot limit that right to one Node
# or to some fields. Without this policy, its token on any worker could label that worker as a
# control plane.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hactl-flannel
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [UPDATE], resources: [nodes/status], scope: "*"}
  matchConditions:
  - name: flannel
    expression: request.userInfo.username == 'system:serviceaccount:kube-system:hactl-flannel'
  variables:
  - name: before
    expression: oldObject.metadata.?annotations.orValue({})
  - name: after
    expression: object.metadata.?annotations.orValue({})
  validations:
  - message: flannel may only change its own node
    expression: >-
      request.userInfo.?extra[?'authentication.kubernetes.io/node-name'].orValue([]) == [object.metadata.name]
  - message: flannel may not change labels or owners
    expression: >-
      object.metadata.?labels == oldObject.metadata.?labels &&
      object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences
  - message: flannel may only change its own annotations
    expression: >-
      [variables.before, variables.after].all(m, m.all(key,
      key.startsWith('flannel.alpha.coreos.com/') || variables.before[?key] == variables.after[?key]))
