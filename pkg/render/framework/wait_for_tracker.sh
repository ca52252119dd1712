#!/bin/sh
if [ "$DMLC_TASK_ID" != 0 ]; then
  # As PID 1, the shell ignores a signal that it does not trap.
  trap 'exit 143' TERM
  python3 -c '
import importlib.metadata, os, socket, sys, time

# Before XGBoost 2.1, a probe makes the tracker hang.
for package in importlib.metadata.distributions(name="xgboost"):
    if package.version.startswith(("0.", "1.", "2.0.")):
        sys.exit()

host, port, timeout = os.environ["DMLC_TRACKER_URI"], os.environ["DMLC_TRACKER_PORT"], 600
print(f"Waiting up to {timeout} seconds for the XGBoost tracker at {host}:{port}", flush=True)
deadline = time.monotonic() + timeout
while time.monotonic() < deadline:
    try:
        socket.create_connection((host, port), 5).close()
        break
    except OSError:
        time.sleep(1)
' 2>/dev/null &
  wait
fi
exec "$@"
