# torch-elastic with preflight checks. A pod that fails the checks is replaced, unless the exit
# code is 30, in which case the controller fails the TrainJob. There is no podFailurePolicy, because it would
# prevent the replacement of a pod on an unreachable node. See docs/admin/preflight.md.
apiVersion: trainer.kubeflow.org/v1alpha1
kind: ClusterTrainingRuntime
metadata:
  name: torch-elastic-preflight
  labels:
    trainer.kubeflow.org/framework: torch
spec:
  mlPolicy:
    numNodes: 1
    torch:
      elasticPolicy: {minNodes: 1, maxNodes: 16, maxRestarts: 10}
  template:
    metadata:
      annotations:
        preflight.trainer.kubeflow.org/inherit: "true"
    spec:
      network:
        # The checks run before any pod is ready.
        publishNotReadyAddresses: true
      # All pods restart together only when one index exceeds backoffLimitPerIndex.
      failurePolicy:
        maxRestarts: 1
        restartStrategy: BlockingRecreate
      replicatedJobs:
      - name: node
        groupName: default
        replicas: 1
        template:
          metadata:
            labels:
              trainer.kubeflow.org/trainjob-ancestor-step: trainer
          spec:
            # A pod that fails is replaced, and the other pods keep running.
            backoffLimitPerIndex: 6
            maxFailedIndexes: 0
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
                  # Lets each rank be rescheduled once, even if other ranks already were.
                  - name: JOB_INDEX_FAILURE_COUNT
                    valueFrom:
                      fieldRef:
                        fieldPath: metadata.annotations['batch.kubernetes.io/job-index-failure-count']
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
                  env:
                  # Seconds that torchrun waits for more nodes after minNodes have joined. Training
                  # pauses for this long whenever nodes join or leave. The default is 30.
                  - {name: PET_RDZV_CONF, value: last_call_timeout=10}
                  resources:
                    requests: {cpu: "1", memory: 1Gi}
                  volumeMounts:
                  - {name: dshm, mountPath: /dev/shm}
                volumes:
                - name: preflight
                  emptyDir: {sizeLimit: 64Mi}
                - name: dshm
                  emptyDir: {medium: Memory}
