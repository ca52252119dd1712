# A merge patch for Argo CD's argocd-cm ConfigMap that adds a health check for TrainJobs. See docs/admin/platforms.md#pipelines-and-gitops.
apiVersion: v1
kind: ConfigMap
metadata:
  name: argocd-cm
  namespace: argocd
data:
  resource.customizations.health.trainer.kubeflow.org_TrainJob: |
    local healthByState = {
      Pending = "Progressing",
      Running = "Progressing",
      Suspended = "Suspended",
      Complete = "Healthy",
      Failed = "Degraded",
    }
    local status = obj.status or {}
    if healthByState[status.state or ""] then
      return {status = healthByState[status.state], message = status.message or ""}
    end

    -- A TrainJob that finished under Kubeflow Trainer, or that MultiKueue manages, can have only conditions.
    local health = {status = "Progressing", message = "Waiting for the TrainJob's status"}
    for _, conditionType in ipairs({"Suspended", "Failed", "Complete"}) do
      for _, condition in ipairs(status.conditions or {}) do
        if condition.type == conditionType and condition.status == "True" then
          health = {status = healthByState[conditionType], message = condition.message or ""}
        end
      end
    end
    return health
