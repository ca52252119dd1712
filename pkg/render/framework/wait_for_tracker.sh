#!/bin/sh
# As PID 1, the shell ignores a signal that it does not trap.
trap 'exit 143' TERM
python3 -c '
import importlib.metadata, os, socket, sys, time

# Before XGBoost 2.1, a probe makes the tracker hang.
for package in importlib.metadata.distributions(name="xgboost"):
    if package.version.startswith(("0.", "1.", "2.0.")):
        sys.exit()

host, port = os.environ["DMLC_TRACKER_URI"], os.environ["DMLC_TRACKER_PORT"]

def connect_to_tracker():
    socket.create_connection((host, port), 5).close()

# DNS can still have no address for pod 0, or that of the previous attempt.
def bind_to_own_name():
    family, _, _, _, address = socket.getaddrinfo(host, 0)[0]
    with socket.socket(family) as probe:
        probe.bind(address)

if os.environ["DMLC_TASK_ID"] == "0":
    check, timeout, what = bind_to_own_name, 60, f"{host} to resolve to this pod"
else:
    check, timeout, what = connect_to_tracker, 600, f"the XGBoost tracker at {host}:{port}"

print(f"Waiting up to {timeout} seconds for {what}", flush=True)
deadline = time.monotonic() + timeout
while time.monotonic() < deadline:
    try:
        check()
        break
    except OSError:
        time.sleep(1)
' 2>/dev/null &
wait
exec "$@"
