# Configuration of crd-ref-docs, which generates docs/reference/api.md.
processor:
  ignoreTypes:
  - (TrainJob|TrainingRuntime)List$
  ignoreFields:
  - TypeMeta$
render:
  kubernetesVersion: "1.38"
  knownTypes:
  - name: JobSetSpec
    package: sigs.k8s.io/jobset/api/jobset/v1alpha2
    link: https://pkg.go.dev/sigs.k8s.io/jobset/api/jobset/v1alpha2#JobSetSpec
