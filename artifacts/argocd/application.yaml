# Installs the Helm chart with Argo CD. Set repoURL and the image. See docs/admin/platforms.md#pipelines-and-gitops.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: trainjob-controller
  namespace: argocd
  # There is no resources finalizer, so deleting the Application leaves the controller and the CRDs.
spec:
  project: default
  source:
    repoURL: https://git.example.com/trainjob-controller.git
    targetRevision: v0.1.0
    path: artifacts/chart
    helm:
      releaseName: trainjob
      valuesObject:
        image:
          repository: REGISTRY/trainjob-controller
        runtimes:
          enabled: true
  destination:
    server: https://kubernetes.default.svc
    namespace: trainjob-system
  syncPolicy:
    automated:
      selfHeal: true
      # Pruning a CRD deletes every TrainJob. Protect the CRDs before you enable it.
      prune: false
    # On the first sync, the runtimes can be rejected until the controller's webhook is ready.
    retry:
      limit: 10
    syncOptions:
    - CreateNamespace=true
    - ServerSideApply=true
    - RespectIgnoreDifferences=true
  ignoreDifferences:
  # The controller or cert-manager writes the CA bundle.
  - group: admissionregistration.k8s.io
    kind: MutatingWebhookConfiguration
    jqPathExpressions: [".webhooks[]?.clientConfig.caBundle"]
  - group: admissionregistration.k8s.io
    kind: ValidatingWebhookConfiguration
    jqPathExpressions: [".webhooks[]?.clientConfig.caBundle"]
