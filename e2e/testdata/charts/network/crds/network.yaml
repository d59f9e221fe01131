apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: networks.lab.hactl.io}
spec:
  group: lab.hactl.io
  scope: Cluster
  names: {kind: Network, plural: networks}
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            properties:
              image: {type: string}
              mtu: {type: integer}
              isolate: {type: boolean}
              pools:
                type: array
                items: {type: object, properties: {cidr: {type: string}, blockSize: {type: integer}}}
