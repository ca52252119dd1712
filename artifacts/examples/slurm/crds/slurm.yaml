# Example external runtime CRDs, as a third-party project would publish them. The
# TrainJob controller does not interpret their contents.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: slurmruntimes.slurm.example.com
spec:
  group: slurm.example.com
  scope: Namespaced
  names: {kind: SlurmRuntime, listKind: SlurmRuntimeList, plural: slurmruntimes, singular: slurmruntime}
  versions:
  - name: v1alpha1
    served: true
    storage: false
    schema: &schema
      openAPIV3Schema:
        type: object
        required: [spec]
        properties:
          spec:
            type: object
            required: [image]
            properties:
              image: {type: string}
              command: {type: array, items: {type: string}}
              nodes: {type: integer, format: int32, minimum: 1, default: 1}
            x-kubernetes-preserve-unknown-fields: true
          # Runtimes may have configuration outside of spec.
          accounts:
            type: array
            items:
              type: object
              x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
    subresources: {status: {}}
  - name: v1
    served: true
    storage: true
    schema: *schema
    subresources: {status: {}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: clusterslurmruntimes.slurm.example.com
spec:
  group: slurm.example.com
  scope: Cluster
  names: {kind: ClusterSlurmRuntime, listKind: ClusterSlurmRuntimeList, plural: clusterslurmruntimes, singular: clusterslurmruntime}
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        x-kubernetes-preserve-unknown-fields: true
