# The bundled DeepSpeed runtime, changed so that Volcano schedules the launcher and its workers as
# one gang. See docs/admin/kueue.md#mpi-runtimes.
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainingRuntime
metadata:
  name: mpi-gang
  labels:
    trainer.kubeflow.org/framework: deepspeed
spec:
  mlPolicy:
    numNodes: 1
    mpi:
      numProcPerNode: 1
      mpiImplementation: OpenMPI
      sshAuthMountPath: /home/mpiuser/.ssh
      runLauncherAsNode: true
  # All pods restart together after a failure. Node drains and lost nodes are not counted.
  runPolicy:
    backoffLimit: 3
  podGroupPolicy:
    volcano: {}
  template:
    spec:
      network:
        publishNotReadyAddresses: true
      successPolicy:
        operator: All
        targetReplicatedJobs: [launcher]
      replicatedJobs:
      - name: node
        groupName: default
        replicas: 1
        template:
          spec:
            backoffLimit: 0
            template:
              metadata:
                # Ask node autoscalers not to interrupt training to consolidate nodes.
                annotations:
                  cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
                  karpenter.sh/do-not-disrupt: "true"
              spec:
                schedulerName: volcano
                restartPolicy: Never
                # Leave an unresponsive node after one minute instead of five.
                tolerations:
                - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 60}
                - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 60}
                securityContext:
                  fsGroup: 1000
                containers:
                - name: node
                  image: ghcr.io/kubeflow/trainer/deepspeed-runtime:v2.4.0
                  terminationMessagePolicy: FallbackToLogsOnError
                  # sshd clears the environment, so each session restores that of the container.
                  # It then starts the user's shell again, so that .bashrc takes precedence.
                  command:
                  - /bin/sh
                  - -ec
                  - |
                    (umask 077; export -p >/run/environment/saved)
                    exec /usr/sbin/sshd -De -f /home/mpiuser/.sshd_config \
                      -o 'ForceCommand=. /run/environment/saved; exec "$0" -c "${SSH_ORIGINAL_COMMAND:-sh}"'
                  securityContext:
                    runAsUser: 1000
                    runAsGroup: 1000
                  readinessProbe:
                    tcpSocket:
                      port: 2222
                    initialDelaySeconds: 5
                  volumeMounts:
                  - {name: dshm, mountPath: /dev/shm}
                  - {name: saved-environment, mountPath: /run/environment}
                volumes:
                - name: dshm
                  emptyDir: {medium: Memory}
                # The environment can contain secrets, so keep it off the node's disk.
                - name: saved-environment
                  emptyDir: {medium: Memory}
      - name: launcher
        groupName: default
        replicas: 1
        # The launcher is in the gang only if it has the same dependsOn as the workers: here, none.
        template:
          metadata:
            labels:
              trainer.kubeflow.org/trainjob-ancestor-step: trainer
          spec:
            # mpirun fails if it starts before the workers' sshd, so the Job retries it.
            backoffLimit: 6
            template:
              metadata:
                # Ask node autoscalers not to interrupt training to consolidate nodes.
                annotations:
                  cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
                  karpenter.sh/do-not-disrupt: "true"
              spec:
                schedulerName: volcano
                restartPolicy: Never
                # Leave an unresponsive node after one minute instead of five.
                tolerations:
                - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 60}
                - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 60}
                securityContext:
                  fsGroup: 1000
                containers:
                - name: node
                  image: ghcr.io/kubeflow/trainer/deepspeed-runtime:v2.4.0
                  terminationMessagePolicy: FallbackToLogsOnError
                  env:
                  # Otherwise, a rank that raises an exception waits in MPI_Finalize for the
                  # other ranks, while they wait for it in a collective operation.
                  - {name: OMPI_MCA_async_mpi_finalize, value: "1"}
                  # Otherwise, Open MPI 4 and 5 pin the ranks of every small TrainJob to the
                  # first cores of their nodes.
                  - {name: OMPI_MCA_hwloc_base_binding_policy, value: none}
                  - {name: PRTE_MCA_hwloc_default_binding_policy, value: none}
                  securityContext:
                    runAsUser: 1000
                    runAsGroup: 1000
                  volumeMounts:
                  - {name: dshm, mountPath: /dev/shm}
                volumes:
                - name: dshm
                  emptyDir: {medium: Memory}
