# Serves the pages on port 443 of the Service, with the certificate in the Secret
# trainjob-history-tls (of type kubernetes.io/tls), to whoever may get TrainJobs.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- roles.yaml
patches:
- target:
    kind: Deployment
    name: trainjob-history
  patch: |
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: "--page-address=:8443"}
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --page-cert-dir=/tls}
    - {op: add, path: /spec/template/spec/containers/0/ports/-, value: {name: pages, containerPort: 8443}}
    - {op: add, path: /spec/template/spec/containers/0/volumeMounts/-, value: {name: tls, mountPath: /tls, readOnly: true}}
    - {op: add, path: /spec/template/spec/volumes/-, value: {name: tls, secret: {secretName: trainjob-history-tls}}}
- target:
    kind: Service
    name: trainjob-history
  patch: |
    - {op: add, path: /spec/ports/-, value: {name: pages, port: 443, targetPort: pages}}
