# Downloads a dataset, trains with PyTorch and uploads the model. The three share a claim at /workspace.
# A failed download or upload retries by itself, and neither repeats the other steps.
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainingRuntime
metadata:
  name: pipeline
  labels:
    trainer.kubeflow.org/framework: torch
spec:
  mlPolicy:
    numNodes: 1
    torch:
      workerHook: Enabled
  runPolicy:
    backoffLimit: 3
  template:
    spec:
      # The TrainJob completes with the upload, and not with training.
      successPolicy:
        operator: All
        targetReplicatedJobs: [upload]
      volumeClaimPolicies:
      # If the upload fails for good, the claim has the only copy of the model.
      - retentionPolicy:
          whenDeleted: Retain
        templates:
        - metadata:
            name: workspace
          spec:
            accessModes: [ReadWriteOnce]  # Use ReadWriteMany to train on several nodes.
            resources:
              requests: {storage: 1Gi}
      replicatedJobs:
      - name: dataset-initializer
        template:
          metadata:
            labels:
              trainer.kubeflow.org/trainjob-ancestor-step: dataset-initializer
          spec:
            backoffLimit: 4
            template:
              spec:
                restartPolicy: Never
                containers:
                - name: dataset-initializer
                  image: docker.io/library/python:3.15-slim
                  terminationMessagePolicy: FallbackToLogsOnError
                  command:
                  - python3
                  - -c
                  - |
                    import os, urllib.request
                    urllib.request.urlretrieve(os.environ["STORAGE_URI"], "/workspace/dataset")
                  volumeMounts:
                  - {name: workspace, mountPath: /workspace}
      - name: node
        dependsOn:
        - {name: dataset-initializer, status: Complete}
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
                  image: docker.io/pytorch/pytorch:2.14.1-cuda13.0-cudnn9-runtime
                  terminationMessagePolicy: FallbackToLogsOnError
                  volumeMounts:
                  - {name: workspace, mountPath: /workspace}
                  - {name: dshm, mountPath: /dev/shm}
                volumes:
                - name: dshm
                  emptyDir: {medium: Memory}
      # Like the download, the upload requests no CPU or memory, so that Kueue does not assign it to GPU nodes.
      - name: upload
        dependsOn:
        - {name: node, status: Complete}
        template:
          spec:
            backoffLimit: 4
            template:
              spec:
                restartPolicy: Never
                containers:
                - name: upload
                  image: docker.io/library/python:3.15-slim
                  terminationMessagePolicy: FallbackToLogsOnError
                  env:
                  - name: UPLOAD_URL
                    valueFrom:
                      secretKeyRef: {name: pipeline-upload, key: url}
                  command:
                  - python3
                  - -c
                  - |
                    import os, urllib.request
                    path = "/workspace/model.pt"
                    headers = {"Content-Length": os.path.getsize(path), "Content-Type": "application/octet-stream"}
                    with open(path, "rb") as model:
                        urllib.request.urlopen(urllib.request.Request(os.environ["UPLOAD_URL"], model, headers, method="PUT"))
                    print("Uploaded", path)
                  volumeMounts:
                  - {name: workspace, mountPath: /workspace}
