# The MPI images already have a home and a working directory for user 1000.
- op: copy
  from: /spec/template/spec/replicatedJobs/0/template/spec/template/spec/securityContext
  path: /spec/template/spec/replicatedJobs/1/template/spec/template/spec/securityContext
- op: copy
  from: /spec/template/spec/replicatedJobs/0/template/spec/template/spec/containers/0/securityContext
  path: /spec/template/spec/replicatedJobs/1/template/spec/template/spec/containers/0/securityContext
