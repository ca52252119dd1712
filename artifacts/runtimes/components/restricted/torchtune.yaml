# These images depend on their working directories, and need a home only for caches.
- op: copy
  from: /spec/template/spec/replicatedJobs/0/template/spec/template/spec/securityContext
  path: /spec/template/spec/replicatedJobs/1/template/spec/template/spec/securityContext
- op: copy
  from: /spec/template/spec/replicatedJobs/0/template/spec/template/spec/containers/0/securityContext
  path: /spec/template/spec/replicatedJobs/1/template/spec/template/spec/containers/0/securityContext
- op: copy
  from: /spec/template/spec/replicatedJobs/0/template/spec/template/spec/securityContext
  path: /spec/template/spec/replicatedJobs/2/template/spec/template/spec/securityContext
- op: copy
  from: /spec/template/spec/replicatedJobs/0/template/spec/template/spec/containers/0/securityContext
  path: /spec/template/spec/replicatedJobs/2/template/spec/template/spec/containers/0/securityContext
- op: add
  path: /spec/template/spec/replicatedJobs/0/template/spec/template/spec/containers/0/env/-
  value: {name: HOME, value: /tmp}
- op: add
  path: /spec/template/spec/replicatedJobs/0/template/spec/template/spec/containers/0/env/-
  value: {name: USER, value: trainer}
- op: add
  path: /spec/template/spec/replicatedJobs/1/template/spec/template/spec/containers/0/env/-
  value: {name: HOME, value: /tmp}
- op: add
  path: /spec/template/spec/replicatedJobs/1/template/spec/template/spec/containers/0/env/-
  value: {name: USER, value: trainer}
- op: add
  path: /spec/template/spec/replicatedJobs/2/template/spec/template/spec/containers/0/env
  value: [{name: HOME, value: /tmp}, {name: USER, value: trainer}]
