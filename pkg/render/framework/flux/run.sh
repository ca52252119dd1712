#!/bin/bash
# Runs in the lead broker. Runs task.sh on all training pods, and exits with the code of the first
# task that fails.
set -u
# shellcheck source=/dev/null
. /etc/flux-config/job.sh

# Flux's key-value store survives a restart of the container.
flux kvs put --raw trainjob.failures= || exit 1

# By default, Flux pins the tasks of every TrainJob to the first cores of their nodes. It also kills
# the tasks 30 seconds after one has succeeded, although rank 0 may still be saving the model.
# shellcheck disable=SC2086,SC2154 # a list of options from job.sh
flux run -o cpu-affinity=off -o exit-timeout=none $flags /bin/bash /etc/flux-config/task.sh
highest=$?

# Flux returns the highest exit code, which is usually that of a task that it has stopped.
read -r _ first_code < <(flux kvs get --raw trainjob.failures)
exit "${first_code:-$highest}"
