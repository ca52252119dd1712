# A runtime whose first attempt fails on the simulated nodes of docs/getting-started/quickstart.md.
# Its images do not exist. For a real cluster, start from team-torch.yaml.
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainingRuntime
metadata:
  name: team
  labels:
    trainer.kubeflow.org/framework: torch
spec:
  mlPolicy:
    numNodes: 1
    torch:
      workerHook: Enabled
      envInjection:
        targets: [{jobName: node, containerNames: [network-check]}]
  template:
    spec:
      replicatedJobs:
      - name: node
        template:
          metadata:
            labels:
              trainer.kubeflow.org/trainjob-ancestor-step: trainer
          spec:
            backoffLimit: 0
            template:
              metadata:
                annotations:
                  trainjob.test/run-for: 2s
                  trainjob.test/exit-code: "3"
                  trainjob.test/failing-attempts: "1"
              spec:
                restartPolicy: Never
                initContainers:
                - name: network-check
                  image: registry.example.com/check:1
                containers:
                - name: node
                  image: registry.example.com/train:1
                  command: [torchrun, train.py]
                  volumeMounts:
                  - {name: dshm, mountPath: /dev/shm}
                volumes:
                - name: dshm
                  emptyDir: {medium: Memory}
