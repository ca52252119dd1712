apiVersion: v2
name: trainjob-controller
description: Runs distributed training jobs, TrainJobs of the API group trainer.kubeflow.org, on JobSet.
type: application
version: 0.1.0
# The tag of the image that is used unless image.tag says otherwise.
appVersion: v0.1.0
kubeVersion: ">=1.33.0-0"
home: https://github.com/trainjob/controller
sources:
- https://github.com/trainjob/controller
keywords: [machine-learning, training, jobset]
annotations:
  artifacthub.io/license: Apache-2.0
