apiVersion: v1
kind: Secret
metadata: {name: demo}
stringData: {password: {{ required "password is required" .Values.password | quote }}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: demo}
spec:
  replicas: {{ .Values.replicas }}
  minReadySeconds: {{ .Values.minReadySeconds }}
  selector:
    matchLabels: {app: demo}
  template:
    metadata:
      labels: {app: demo}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
      - {name: echo, image: {{ .Values.image | quote }}{{ if .Values.twice }}, env: [{name: A, value: a}, {name: A, value: b}]{{ end }}}
