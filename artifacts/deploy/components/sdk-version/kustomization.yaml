# Publishes the compatible Kubeflow Trainer version in the kubeflow-system namespace. The Kubeflow SDK
# logs a warning if the version is missing. Omit this component if Kubeflow Trainer is installed,
# because Trainer publishes its own version.
#
# The namespace must exist. It is not a resource of this component, because uninstalling would then
# delete everything else in it, such as the JobSet controller that Trainer installs.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- public.yaml
