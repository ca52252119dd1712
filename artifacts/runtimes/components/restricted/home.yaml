# The Kubeflow SDK writes its script to the working directory, and pip installs into the home directory.
- op: add
  path: /spec/template/spec/replicatedJobs/0/template/spec/template/spec/volumes/-
  value: {name: trainer-home, emptyDir: {}}
- op: add
  path: /spec/template/spec/replicatedJobs/0/template/spec/template/spec/containers/0/volumeMounts/-
  value: {name: trainer-home, mountPath: /home/trainer}
- op: add
  path: /spec/template/spec/replicatedJobs/0/template/spec/template/spec/containers/0/workingDir
  value: /home/trainer
- op: add
  path: /spec/template/spec/replicatedJobs/0/template/spec/template/spec/containers/0/env/-
  value: {name: HOME, value: /home/trainer}
# PyTorch needs a user name, and the image may have none for this ID.
- op: add
  path: /spec/template/spec/replicatedJobs/0/template/spec/template/spec/containers/0/env/-
  value: {name: USER, value: trainer}
# Otherwise, the pip of Debian and Ubuntu rejects even an installation into the home directory.
- op: add
  path: /spec/template/spec/replicatedJobs/0/template/spec/template/spec/containers/0/env/-
  value: {name: PIP_BREAK_SYSTEM_PACKAGES, value: "1"}
