JobSet:
  apiVersion: jobset.x-k8s.io/v1alpha2
  kind: JobSet
  metadata:
    annotations:
      preflight.trainer.kubeflow.org/inherit: "true"
      trainer.kubeflow.org/runtime-patches-hash: 6d763a39a56c079199c4294baf842296087cb37440b613676bad64b6061a412b
      trainer.kubeflow.org/worker-hook: trainjob-worker-hook-DIGEST
    labels:
      team: translation
      trainer.kubeflow.org/attempt: "1"
      trainer.kubeflow.org/trainjob-name: bert
    name: bert
    namespace: research
    ownerReferences:
    - apiVersion: trainer.kubeflow.org/v1alpha1
      blockOwnerDeletion: true
      controller: true
      kind: TrainJob
      name: bert
      uid: 11111111-2222-3333-4444-555555555555
  spec:
    network:
      enableDNSHostnames: true
      publishNotReadyAddresses: true
    replicatedJobs:
    - groupName: default
      name: node
      replicas: 1
      template:
        metadata:
          labels:
            trainer.kubeflow.org/attempt: "1"
            trainer.kubeflow.org/trainjob-ancestor-step: trainer
        spec:
          backoffLimit: 0
          completions: 1
          parallelism: 1
          template:
            metadata:
              annotations:
                cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
                karpenter.sh/do-not-disrupt: "true"
              labels:
                kueue.x-k8s.io/podset: node
                trainer.kubeflow.org/attempt: "1"
            spec:
              containers:
              - env:
                - name: TRAINJOB_ATTEMPT
                  value: "1"
                - name: PET_NNODES
                  value: "1"
                - name: PET_NPROC_PER_NODE
                  value: "1"
                - name: PET_NODE_RANK
                  valueFrom:
                    fieldRef:
                      fieldPath: metadata.annotations['batch.kubernetes.io/job-completion-index']
                - name: PET_MASTER_ADDR
                  value: bert-node-0-0.bert
                - name: PET_MASTER_PORT
                  value: "29500"
                - name: PYTHON_EXEC
                  value: /var/run/trainjob-hook/python
                - name: LOG_LEVEL
                  value: debug
                image: docker.io/pytorch/pytorch:2.14.1-cuda13.0-cudnn9-runtime
                name: node
                ports:
                - containerPort: 29500
                  protocol: TCP
                resources: {}
                securityContext:
                  runAsUser: 1000
                terminationMessagePolicy: FallbackToLogsOnError
                volumeMounts:
                - mountPath: /scratch
                  name: scratch
                - mountPath: /dev/shm
                  name: dshm
                - mountPath: /var/run/trainjob-hook
                  name: trainjob-hook
                  readOnly: true
              initContainers:
              - args:
                - install
                - --dest=/install
                image: preflight
                name: preflight-install
                resources: {}
                securityContext:
                  runAsUser: 1000
                terminationMessagePolicy: FallbackToLogsOnError
                volumeMounts:
                - mountPath: /install
                  name: preflight
              - command:
                - /preflight/preflight
                - run
                env:
                - name: PET_NNODES
                  value: "1"
                - name: PET_NPROC_PER_NODE
                  value: "1"
                - name: PET_NODE_RANK
                  valueFrom:
                    fieldRef:
                      fieldPath: metadata.annotations['batch.kubernetes.io/job-completion-index']
                - name: PET_MASTER_ADDR
                  value: bert-node-0-0.bert
                - name: PET_MASTER_PORT
                  value: "29500"
                - name: PYTHON_EXEC
                  value: /var/run/trainjob-hook/python
                - name: LOG_LEVEL
                  value: debug
                - name: PREFLIGHT_MOUNTS
                  value: /scratch,/dev/shm,/var/run/trainjob-hook
                - name: PREFLIGHT_TRAINJOB_UID
                  value: 11111111-2222-3333-4444-555555555555
                - name: PREFLIGHT_NODE
                  valueFrom:
                    fieldRef:
                      fieldPath: spec.nodeName
                - name: NVIDIA_DISABLE_REQUIRE
                  value: "1"
                - name: PREFLIGHT_GPU_COUNT
                  value: "0"
                image: docker.io/pytorch/pytorch:2.14.1-cuda13.0-cudnn9-runtime
                name: preflight
                resources: {}
                securityContext:
                  runAsUser: 1000
                terminationMessagePolicy: FallbackToLogsOnError
                volumeMounts:
                - mountPath: /scratch
                  name: scratch
                - mountPath: /dev/shm
                  name: dshm
                - mountPath: /var/run/trainjob-hook
                  name: trainjob-hook
                  readOnly: true
                - mountPath: /preflight
                  name: preflight
              nodeSelector:
                cloud.example.com/accelerator: h200
              restartPolicy: Never
              tolerations:
              - key: nvidia.com/gpu
                operator: Exists
              - effect: NoExecute
                key: node.kubernetes.io/unreachable
                operator: Exists
                tolerationSeconds: 60
              - effect: NoExecute
                key: node.kubernetes.io/not-ready
                operator: Exists
                tolerationSeconds: 60
              volumes:
              - emptyDir: {}
                name: scratch
              - emptyDir:
                  medium: Memory
                name: dshm
              - configMap:
                  defaultMode: 365
                  name: trainjob-worker-hook-DIGEST
                name: trainjob-hook
              - emptyDir:
                  sizeLimit: 64Mi
                name: preflight
    suspend: false
  status:
    restarts: 0
Nodes: 1
TrainerJob: node
