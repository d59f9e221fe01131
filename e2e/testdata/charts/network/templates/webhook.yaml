{{- $tls := (lookup "v1" "Secret" .Release.Namespace "lab-operator").data }}
{{- if not $tls }}
{{- $name := printf "lab-operator.%s.svc" .Release.Namespace }}
{{- $pair := genSelfSignedCert $name nil (list $name) 9 }}
{{- $tls = dict "tls.crt" (b64enc $pair.Cert) "tls.key" (b64enc $pair.Key) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata: {name: lab-operator}
data: {{ toJson $tls }}
---
apiVersion: v1
kind: Service
metadata: {name: lab-operator}
spec:
  selector: {app: lab-operator}
  ports: [{port: 443, targetPort: 9443}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: lab-operator}
webhooks:
- name: settings.lab.hactl.io
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Fail
  objectSelector: {matchLabels: {lab.hactl.io/settings: network}}
  rules: [{apiGroups: [""], apiVersions: [v1], resources: [configmaps], operations: [CREATE, UPDATE]}]
  clientConfig:
    caBundle: {{ index $tls "tls.crt" }}
    service: {name: lab-operator, namespace: {{ .Release.Namespace }}}
