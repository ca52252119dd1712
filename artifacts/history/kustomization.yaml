# The archive of TrainJobs and its pages. The namespace trainjob-system must exist;
# artifacts/deploy brings it. The pages are served to the pod itself alone:
#
#   kubectl port-forward -n trainjob-system deploy/trainjob-history 8090
#
# components/tls serves them to whoever may get TrainJobs; components/logs keeps the last lines
# of containers that have failed.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- service-account.yaml
- roles.yaml
- volume-claim.yaml
- deployment.yaml
- service.yaml
