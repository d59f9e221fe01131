apiVersion: v2
name: service-proxy
description: Implements Services in a cluster without the addon kube-proxy.
version: 1.0.0
