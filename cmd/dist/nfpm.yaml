# A Go template of nfpm's configuration.
name: hactl
arch: {{.Arch}}
version: "{{.Version}}"
version_schema: none
release: "1"
mtime: {{.Date}}
section: admin
priority: optional
maintainer: The hactl authors
homepage: https://github.com/hactl/hactl
license: Apache-2.0
description: |
  Set up and maintain highly available Kubernetes control planes
  hactl reads kubeadm's configuration files, accepts kubeadm's flags and writes
  the same files and objects.
rpm:
  buildhost: localhost
contents:
{{- range .Contents}}
  - src: {{printf "%q" .Source}}
    dst: {{.Target}}
    file_info: {mode: {{printf "%#o" .Mode}}, mtime: {{$.Date}} }
{{- end}}
