# Each alert has a section with the same name in docs/troubleshooting/alerts.md.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: trainjob-controller
  namespace: trainjob-system
  labels:
    app.kubernetes.io/name: trainjob-controller
spec:
  groups:
  - name: trainjob-controller.availability
    rules:
    - alert: TrainJobControllerDown
      expr: |-
        absent(up{job="trainjob-controller"} == 1)
      for: 5m
      labels:
        severity: critical
      annotations:
        summary: 'The TrainJob controller is down'
        description: 'No replica is reachable. Running TrainJobs continue, but new ones do not start, failed ones do not restart, status is not updated, and deadlines are not enforced.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobcontrollerdown
    - alert: TrainJobControllerReplicaDown
      expr: |-
        up{job="trainjob-controller"} == 0
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: 'A TrainJob controller replica is down'
        description: '{{ $labels.instance }} has been unreachable for 10 minutes.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobcontrollerreplicadown
    - alert: TrainJobControllerNoLeader
      expr: |-
        sum(trainjob_controller_leader{job="trainjob-controller"}) == 0
      for: 2m
      labels:
        severity: critical
      annotations:
        summary: 'The TrainJob controller has no leader'
        description: 'No replica holds the Lease, or the caches of the Lease holder have not synced.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobcontrollernoleader
    - alert: TrainJobControllerMultipleLeaders
      expr: |-
        sum(trainjob_controller_leader{job="trainjob-controller"}) > 1
      for: 2m
      labels:
        severity: critical
      annotations:
        summary: '{{ $value }} TrainJob controller replicas are acting as leader'
        description: 'Only one replica may be active. Leader election is disabled, or the replicas use different Leases.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobcontrollermultipleleaders
    - alert: TrainJobControllerRestarting
      expr: |-
        sum(changes(process_start_time_seconds{job="trainjob-controller"}[30m])) > 3
      labels:
        severity: warning
      annotations:
        summary: 'The TrainJob controller is restarting frequently'
        description: 'The controller restarted {{ $value | humanize }} times in the last 30 minutes.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobcontrollerrestarting
  - name: trainjob-controller.workqueues
    rules:
    - alert: TrainJobControllerPanics
      expr: |-
        sum by (queue) (increase(trainjob_controller_sync_panics_total{job="trainjob-controller"}[15m])) > 0
      labels:
        severity: warning
      annotations:
        summary: 'The TrainJob controller is panicking in work queue {{ $labels.queue }}'
        description: 'A sync panicked, which indicates a bug. The TrainJob is retried, and other TrainJobs are not affected.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobcontrollerpanics
    - alert: TrainJobSyncErrors
      expr: |-
        sum by (queue) (rate(trainjob_controller_sync_duration_seconds_count{job="trainjob-controller",result="error"}[10m]))
          / sum by (queue) (rate(trainjob_controller_sync_duration_seconds_count{job="trainjob-controller"}[10m])) > 0.1
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: 'Syncs are failing in work queue {{ $labels.queue }}'
        description: '{{ $value | humanizePercentage }} of syncs fail with an unexpected error.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobsyncerrors
    - alert: TrainJobQueueBacklog
      expr: |-
        min_over_time(workqueue_depth{job="trainjob-controller"}[10m]) > 50
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: 'Work queue {{ $labels.name }} has a backlog'
        description: 'The queue depth has been at least {{ $value }} for 10 minutes.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobqueuebacklog
    - alert: TrainJobQueueLatencyHigh
      expr: |-
        histogram_quantile(0.9, sum by (name, le) (rate(workqueue_queue_duration_seconds_bucket{job="trainjob-controller"}[10m]))) > 5
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: 'Latency is high in work queue {{ $labels.name }}'
        description: 'The 90th percentile queue latency is {{ $value | humanizeDuration }}.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobqueuelatencyhigh
    - alert: TrainJobWorkerStuck
      expr: |-
        max by (name) (workqueue_longest_running_processor_seconds{job="trainjob-controller"}) > 120
      for: 1m
      labels:
        severity: warning
      annotations:
        summary: 'A worker is stuck in work queue {{ $labels.name }}'
        description: 'A sync has been running for {{ $value | humanizeDuration }}.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobworkerstuck
  - name: trainjob-controller.api
    rules:
    - alert: TrainJobInformerFailing
      expr: |-
        sum by (informer) (increase(trainjob_controller_informer_errors_total{job="trainjob-controller"}[3m])) > 0
      for: 5m
      labels:
        severity: critical
      annotations:
        summary: 'The TrainJob controller cannot watch {{ $labels.informer }}'
        description: 'The controller does not see changes, so TrainJobs in any namespace may not start, restart, suspend or finish.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobinformerfailing
    - alert: TrainJobObjectsUndecodable
      expr: |-
        sum by (kind) (trainjob_controller_undecodable_objects{job="trainjob-controller"}) > 0
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: '{{ $value }} objects of kind {{ $labels.kind }} cannot be decoded'
        description: 'The controller ignores these objects. They can stop other controllers, such as Kueue, in all namespaces.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobobjectsundecodable
    - alert: TrainJobAPIWriteErrors
      expr: |-
        sum by (resource) (rate(trainjob_controller_api_writes_total{job="trainjob-controller",code=~"5..|429|none"}[10m]))
          / sum by (resource) (rate(trainjob_controller_api_writes_total{job="trainjob-controller"}[10m])) > 0.1
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: 'API writes are failing for {{ $labels.resource }}'
        description: '{{ $value | humanizePercentage }} of write requests fail with a server error, are throttled, or get no response.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobapiwriteerrors
    # Secret creation is excluded: the controller also creates Secrets in users' namespaces, where a
    # quota or a terminating namespace can reject them. A wrong CRD can cause a single rejection,
    # which increase() misses because the series appears with it.
    - alert: TrainJobAPIWritesRejected
      expr: |-
        sum by (resource, code) (
          (trainjob_controller_api_writes_total{job="trainjob-controller",resource="trainjobs/status",code="422"}
            unless trainjob_controller_api_writes_total{job="trainjob-controller",resource="trainjobs/status",code="422"} offset 15m)
            or increase(trainjob_controller_api_writes_total{job="trainjob-controller",resource=~"trainjobs|trainjobs/status|leases|(mutating|validating)webhookconfigurations",code=~"400|401|403|422"}[15m])
            or increase(trainjob_controller_api_writes_total{job="trainjob-controller",resource="secrets",verb!="create",code=~"400|401|403|422"}[15m])
        ) > 0
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: 'API writes are rejected for {{ $labels.resource }} with {{ $labels.code }}'
        description: 'The API server is rejecting writes from the controller. Check its RBAC permissions, its credentials and the installed CRDs.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobapiwritesrejected
  - name: trainjob-controller.timers
    rules:
    # A new pod enforces overdue timers before its first scrape, so increase() misses them. For a
    # series that did not exist 30 minutes ago, use its whole value instead.
    - alert: TrainJobDeadlineEnforcementDelayed
      expr: |-
        histogram_quantile(0.99, sum by (le) (
          (trainjob_controller_deadline_enforcement_delay_seconds_bucket{job="trainjob-controller"} unless trainjob_controller_deadline_enforcement_delay_seconds_bucket{job="trainjob-controller"} offset 30m)
            or increase(trainjob_controller_deadline_enforcement_delay_seconds_bucket{job="trainjob-controller"}[30m])
        )) > 30
          or max(trainjob_controller_timer_max_overdue_seconds{job="trainjob-controller",timer="deadline"}) > 30
      labels:
        severity: warning
      annotations:
        summary: 'TrainJob deadlines are enforced late'
        description: 'A deadline is overdue, or was enforced late in the last 30 minutes, by {{ $value | humanizeDuration }}.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobdeadlineenforcementdelayed
    - alert: TrainJobTTLDeletionDelayed
      expr: |-
        histogram_quantile(0.99, sum by (le) (
          (trainjob_controller_ttl_deletion_delay_seconds_bucket{job="trainjob-controller"} unless trainjob_controller_ttl_deletion_delay_seconds_bucket{job="trainjob-controller"} offset 30m)
            or increase(trainjob_controller_ttl_deletion_delay_seconds_bucket{job="trainjob-controller"}[30m])
        )) > 300
          or max(trainjob_controller_timer_max_overdue_seconds{job="trainjob-controller",timer="ttl"}) > 300
      labels:
        severity: warning
      annotations:
        summary: 'Finished TrainJobs are deleted long after their TTL expires'
        description: 'A TTL is overdue, or was enforced late in the last 30 minutes, by {{ $value | humanizeDuration }}.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobttldeletiondelayed
  - name: trainjob-controller.trainjobs
    rules:
    - alert: TrainJobsBlocked
      expr: |-
        max by (reason) (trainjob_controller_oldest_pending_trainjob_age_seconds{job="trainjob-controller",reason=~"WaitingForRuntime|WaitingForClaimTemplate|RuntimeInvalid|Snapshot.*|JobSetConflict|VolumeClaimConflict|CreationFailed"}) > 1800
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: 'TrainJobs are blocked: {{ $labels.reason }}'
        description: 'The oldest TrainJob with this reason has been Pending for {{ $value | humanizeDuration }}, including time with other reasons.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobsblocked
    - alert: TrainJobsWaitingForPods
      expr: |-
        max by (reason) (trainjob_controller_oldest_pending_trainjob_age_seconds{job="trainjob-controller",reason!~"WaitingForRuntime|WaitingForClaimTemplate|RuntimeInvalid|Snapshot.*|JobSetConflict|VolumeClaimConflict|CreationFailed|ExternalRuntime"}) > 6 * 3600
      labels:
        severity: info
      annotations:
        summary: 'A TrainJob has been waiting for pods for more than 6 hours: {{ $labels.reason }}'
        description: 'The oldest TrainJob that is waiting for pods has been Pending for {{ $value | humanizeDuration }}.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobswaitingforpods
    - alert: TrainJobStartLatencyHigh
      expr: |-
        histogram_quantile(0.5, sum by (le) (rate(trainjob_controller_trainjob_time_to_start_seconds_bucket{job="trainjob-controller",suspended="false"}[30m]))) > 10
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: 'JobSet creation for new TrainJobs is slow'
        description: 'The median time from TrainJob creation to JobSet creation is {{ $value | humanizeDuration }}, excluding TrainJobs that were suspended.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobstartlatencyhigh
    # The series of a node appears with its first fault, which increase() misses, and disappears when the controller restarts.
    - alert: TrainJobNodeFaults
      expr: |-
        sum by (node) (
          (max_over_time(trainjob_controller_node_faults_total{job="trainjob-controller"}[30m]) unless trainjob_controller_node_faults_total{job="trainjob-controller"} offset 30m)
            or increase(trainjob_controller_node_faults_total{job="trainjob-controller"}[30m])
        ) > 0
      labels:
        severity: warning
      annotations:
        summary: 'TrainJob pods cannot run on node {{ $labels.node }}'
        description: 'A TrainJob restarted in the last 30 minutes because of a fault on this node. That TrainJob avoids the node, but other pods can still be scheduled to it.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobnodefaults
    # Disruptions do not count toward backoffLimit, so they can restart a TrainJob indefinitely without failing it.
    - alert: TrainJobsFrequentlyDisrupted
      expr: |-
        sum(increase(trainjob_controller_restarts_total{job="trainjob-controller",cause="Disruption"}[30m]))
          / clamp_min(sum(avg_over_time(trainjob_controller_trainjobs{job="trainjob-controller",state=~"Pending|Running"}[30m])), 1) > 2
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: 'Disruptions frequently restart TrainJobs'
        description: 'Evictions, preemptions or lost nodes caused {{ $value | humanize }} restarts per active TrainJob in the last 30 minutes.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobsfrequentlydisrupted
    # A progress deadline ends a stalled attempt, so this alert mostly fires for TrainJobs that have none.
    - alert: TrainJobsStalled
      expr: |-
        sum by (reason) (trainjob_controller_trainjobs_stalled{job="trainjob-controller"}) > 0
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: 'TrainJobs are stalled: {{ $labels.reason }}'
        description: 'TrainJobs have held their resources without training for at least 15 minutes. Currently stalled: {{ $value }}.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobsstalled
    # Every failed probe restarts the deadlines, so intermittent failures also disable hang detection.
    - alert: TrainJobHangDetectionUnavailable
      expr: |-
        min(min_over_time(trainjob_controller_progress_probe_success{job="trainjob-controller"}[5m])) == 0
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: 'Hung TrainJobs are not detected'
        description: 'The progress server is failing its probes, so progress deadlines are not enforced for TrainJobs that stop reporting.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobhangdetectionunavailable
  - name: trainjob-controller.webhook
    rules:
    - alert: TrainJobWebhookErrors
      expr: |-
        sum by (path) (rate(trainjob_controller_webhook_request_duration_seconds_count{job="trainjob-controller",result=~"error|panic"}[10m]))
          / sum by (path) (rate(trainjob_controller_webhook_request_duration_seconds_count{job="trainjob-controller"}[10m])) > 0.01
      for: 10m
      labels:
        severity: critical
      annotations:
        summary: 'The admission webhook is returning errors on {{ $labels.path }}'
        description: '{{ $value | humanizePercentage }} of admission requests fail with an internal error, so the API server rejects them.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobwebhookerrors
    - alert: TrainJobWebhookLatencyHigh
      expr: |-
        histogram_quantile(0.99, sum by (path, le) (rate(trainjob_controller_webhook_request_duration_seconds_bucket{job="trainjob-controller"}[10m]))) > 1
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: 'The admission webhook is slow on {{ $labels.path }}'
        description: 'The 99th percentile latency of admission requests is {{ $value | humanizeDuration }}.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobwebhooklatencyhigh
    - alert: TrainJobWebhookCertificateExpiring
      expr: |-
        trainjob_controller_webhook_certificate_expiration_timestamp_seconds{job="trainjob-controller"} - time() < 7 * 86400
      for: 10m
      labels:
        severity: critical
      annotations:
        summary: 'The admission webhook certificate expires within 7 days'
        description: 'The certificate on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}. After that, TrainJobs cannot be created or updated.'
        runbook_url: https://github.com/trainjob/controller/blob/main/docs/troubleshooting/alerts.md#trainjobwebhookcertificateexpiring
