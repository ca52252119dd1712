# torch-distributed with preflight checks. Before training starts, an init container checks each
# node's GPUs, driver, volumes, API access, DNS, all-reduce and torchrun. Exit code 21 moves the rank
# to another node, and 30 fails the TrainJob. See docs/admin/preflight.md.
apiVersion: trainer.kubeflow.org/v1alpha1
kind: ClusterTrainingRuntime
metadata:
  name: torch-distributed-preflight
  labels:
    trainer.kubeflow.org/framework: torch
spec:
  mlPolicy:
    numNodes: 1
    torch: {}
  template:
    metadata:
      annotations:
        preflight.trainer.kubeflow.org/inherit: "true"
    spec:
      network:
        # The checks run before any pod is ready.
        publishNotReadyAddresses: true
      # When a pod fails, all pods restart together. The failed pod of the last attempt is kept for its logs.
      failurePolicy:
        maxRestarts: 3
        restartStrategy: BlockingRecreate
        rules:
        - name: preflightStop
          action: FailJobSet
          onJobFailureReasons: [PodFailurePolicy]
          onJobFailureMessagePatterns: ['^Container preflight for pod \S+ failed with exit code 30 ']
        # Reschedules have their own limit, and disruptions do not count toward maxRestarts.
        - name: rescheduleOrDisruption
          action: RestartJobSetAndIgnoreMaxRestarts
          onJobFailureReasons: [PodFailurePolicy]
      replicatedJobs:
      - name: node
        groupName: default
        replicas: 1
        template:
          metadata:
            labels:
              trainer.kubeflow.org/trainjob-ancestor-step: trainer
          spec:
            backoffLimit: 0
            podReplacementPolicy: Failed
            podFailurePolicy:
              rules:
              - action: FailJob
                onPodConditions:
                - {type: DisruptionTarget, status: "True"}
              - action: FailJob
                onExitCodes: {containerName: preflight, operator: In, values: [21, 30]}
            template:
              spec:
                restartPolicy: Never
                initContainers:
                # Copies the preflight binary to a volume, because the checks run in the training
                # image. /preflight is the binary in this image, so the volume is mounted elsewhere.
                - name: preflight-install
                  image: preflight:v0.1.0
                  args: [install, --dest=/install]
                  terminationMessagePolicy: FallbackToLogsOnError
                  resources:
                    requests: {cpu: 100m, memory: 64Mi}
                  volumeMounts:
                  - {name: preflight, mountPath: /install}
                # Inherits the image, resources, environment, mounts and security context of `node`.
                - name: preflight
                  command: [/preflight/preflight, run]
                  terminationMessagePolicy: FallbackToLogsOnError
                  env:
                  - name: PREFLIGHT_NODE
                    valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
                  # Otherwise the container runtime rejects an image that needs a newer driver
                  # before preflight can report the mismatch.
                  - {name: NVIDIA_DISABLE_REQUIRE, value: "1"}
                  # Only Kueue uses these requests. Without them, it would apply LimitRange defaults.
                  resources:
                    requests: {cpu: 100m, memory: 64Mi}
                  volumeMounts:
                  - {name: preflight, mountPath: /preflight}
                containers:
                - name: node
                  image: docker.io/pytorch/pytorch:2.15.0-cuda13.4-cudnn9-runtime
                  terminationMessagePolicy: FallbackToLogsOnError
                  resources:
                    requests: {cpu: "1", memory: 1Gi}
                  volumeMounts:
                  - {name: dshm, mountPath: /dev/shm}
                volumes:
                - name: preflight
                  emptyDir: {sizeLimit: 64Mi}
                - name: dshm
                  emptyDir: {medium: Memory}
