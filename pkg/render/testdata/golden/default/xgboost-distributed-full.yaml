JobSet:
  apiVersion: jobset.x-k8s.io/v1alpha2
  kind: JobSet
  metadata:
    annotations:
      trainer.kubeflow.org/runtime-patches-hash: 4f53cda18c2baa0c0354bb5f9a3ecbe5ed12ab4d8e11ba873c2f11161202b945
    labels:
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
          completions: 8
          parallelism: 8
          template:
            metadata:
              annotations:
                cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
                karpenter.sh/do-not-disrupt: "true"
              labels:
                trainer.kubeflow.org/attempt: "1"
            spec:
              containers:
              - args:
                - bert.py
                - --rendezvous
                - $(RDZV)
                command:
                - /bin/sh
                - -c
                - |
                  #!/bin/sh
                  # As PID 1, the shell ignores a signal that it does not trap.
                  trap 'exit 143' TERM
                  python3 -c '
                  import importlib.metadata, os, socket, sys, time

                  # Before XGBoost 2.1, a probe makes the tracker hang.
                  for package in importlib.metadata.distributions(name="xgboost"):
                      if package.version.startswith(("0.", "1.", "2.0.")):
                          sys.exit()

                  host, port = os.environ["DMLC_TRACKER_URI"], os.environ["DMLC_TRACKER_PORT"]

                  def connect_to_tracker():
                      socket.create_connection((host, port), 5).close()

                  # DNS can still have no address for pod 0, or that of the previous attempt.
                  def bind_to_own_name():
                      family, _, _, _, address = socket.getaddrinfo(host, 0)[0]
                      with socket.socket(family) as probe:
                          probe.bind(address)

                  if os.environ["DMLC_TASK_ID"] == "0":
                      check, timeout, what = bind_to_own_name, 60, f"{host} to resolve to this pod"
                  else:
                      check, timeout, what = connect_to_tracker, 600, f"the XGBoost tracker at {host}:{port}"

                  print(f"Waiting up to {timeout} seconds for {what}", flush=True)
                  deadline = time.monotonic() + timeout
                  while time.monotonic() < deadline:
                      try:
                          check()
                          break
                      except OSError:
                          time.sleep(1)
                  ' 2>/dev/null &
                  wait
                  exec "$@"
                - sh
                - torchrun
                env:
                - name: TRAINJOB_ATTEMPT
                  value: "1"
                - name: DMLC_TRACKER_URI
                  value: bert-node-0-0.bert
                - name: DMLC_TRACKER_PORT
                  value: "29500"
                - name: DMLC_TASK_ID
                  valueFrom:
                    fieldRef:
                      fieldPath: metadata.annotations['batch.kubernetes.io/job-completion-index']
                - name: DMLC_NUM_WORKER
                  value: "8"
                - name: LOG_LEVEL
                  value: debug
                - name: RDZV
                  value: $(PET_MASTER_ADDR):$(PET_MASTER_PORT)
                - name: PET_NNODES
                  value: "100"
                - name: TOKEN
                  valueFrom:
                    secretKeyRef:
                      key: token
                      name: hub-token
                image: registry.example.com/bert:7
                name: node
                ports:
                - containerPort: 29500
                  protocol: TCP
                resources:
                  limits:
                    memory: 64Gi
                  requests:
                    cpu: "8"
                terminationMessagePolicy: FallbackToLogsOnError
                volumeMounts:
                - mountPath: /dev/shm
                  name: dshm
              restartPolicy: Never
              tolerations:
              - effect: NoExecute
                key: node.kubernetes.io/unreachable
                operator: Exists
                tolerationSeconds: 60
              - effect: NoExecute
                key: node.kubernetes.io/not-ready
                operator: Exists
                tolerationSeconds: 60
              volumes:
              - emptyDir:
                  medium: Memory
                name: dshm
    suspend: true
  status:
    restarts: 0
Nodes: 8
TrainerJob: node
