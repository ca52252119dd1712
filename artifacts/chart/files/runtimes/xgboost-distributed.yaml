# XGBoost, with the tracker on the first node. The controller sets the DMLC_* environment
# variables, which your code passes to the tracker and the workers.
apiVersion: trainer.kubeflow.org/v1alpha1
kind: ClusterTrainingRuntime
metadata:
  name: xgboost-distributed
  labels:
    trainer.kubeflow.org/framework: xgboost
spec:
  mlPolicy:
    numNodes: 1
    xgboost: {}
  template:
    spec:
      # When a pod fails, all pods restart together. The failed pod of the last attempt is kept for its logs.
      failurePolicy:
        maxRestarts: 3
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
            backoffLimit: 0
            template:
              spec:
                restartPolicy: Never
                containers:
                - name: node
                  image: ghcr.io/kubeflow/trainer/xgboost-runtime:v2.4.0
                  terminationMessagePolicy: FallbackToLogsOnError
                  resources:
                    requests: {cpu: "1", memory: 1Gi}
                  volumeMounts:
                  - {name: dshm, mountPath: /dev/shm}
                volumes:
                - name: dshm
                  emptyDir: {medium: Memory}
