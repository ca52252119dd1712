#!/bin/bash
# Runs the command as one task, and stops the other tasks if it fails. Flux's exit-on-error option
# misses a crash after another task's success, and discards the remaining output.
# See https://github.com/flux-framework/flux-core/blob/v0.58.0/src/shell/doom.c.

# report_exit reads the command's exit code, and records a failure for run.sh.
report_exit() {
  read -r code || code=137 # This script was killed.
  if [ "$code" = 0 ]; then return; fi

  export FLUX_KVS_NAMESPACE=primary
  flux kvs put --append --raw "trainjob.failures=$FLUX_TASK_RANK $code"$'\n'

  # Flux logs each exception, and a line for every task would push the traceback out of the
  # termination message.
  read -r first_rank _ < <(flux kvs get --raw trainjob.failures)
  if [ "${first_rank:-$FLUX_TASK_RANK}" = "$FLUX_TASK_RANK" ]; then
    flux job raise --type=task "$FLUX_JOB_ID" "rank $FLUX_TASK_RANK exited with code $code"
  fi
}

# With its own process group, the reporter survives a signal that kills the whole task.
set -m
coproc report_exit
set +m

# The prefix keeps these names apart from the environment variables of the command.
for ((task_index = 0; task_index < TRAINJOB_FLUX_ARGS; task_index++)); do
  task_variable=TRAINJOB_FLUX_ARG_$task_index
  set -- "$@" "${!task_variable}"
  unset "$task_variable"
done
unset TRAINJOB_FLUX_ARGS

# Flux signals the whole process group. Wait for the command, which may be saving a checkpoint, and
# do not print "Terminated" for each task.
trap : HUP INT QUIT TERM USR1 USR2
exec {task_stderr}>&2 2>/dev/null
(exec -- "$@" 2>&"$task_stderr" {task_stderr}>&-)
code=$?

echo "$code" >&"${COPROC[1]}"
wait
exit "$code"
