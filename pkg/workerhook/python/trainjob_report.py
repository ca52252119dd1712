"""Sends the diagnosis of a hang to the progress server, which shows it in the TrainJob's status.

Only the process that made the latest diagnosis reports it, so the number of requests does not grow with the number of pods.
"""

import json
import time

from trainjob_output import optional

POLL_SECONDS = 1
# The controller drops a report after three minutes.
RENEW_SECONDS = 60
TIMEOUT_SECONDS = 5


def has_server(env):
    return bool(env.get("KUBEFLOW_TRAINER_SERVER_URL"))


def send(env, message, since):
    """Reports a diagnosis, or withdraws it if the message is empty. Only the first error is logged."""
    with optional("the report of hangs to the progress server"):
        # These take too long to import for a worker that never hangs.
        import ssl
        import urllib.request

        with open(env["KUBEFLOW_TRAINER_SERVER_TOKEN"]) as token:
            headers = {"Authorization": f"Bearer {token.read().strip()}", "Content-Type": "application/json"}
        hang = {"message": message, "since": since, "attempt": int(env.get("TRAINJOB_ATTEMPT", 0))}
        request = urllib.request.Request(env["KUBEFLOW_TRAINER_SERVER_URL"], json.dumps({"hang": hang}).encode(), headers)

        context = ssl.create_default_context(cafile=env["KUBEFLOW_TRAINER_SERVER_CA_CERT"])
        no_proxy = urllib.request.ProxyHandler({})
        opener = urllib.request.build_opener(no_proxy, urllib.request.HTTPSHandler(context=context))
        opener.open(request, timeout=TIMEOUT_SECONDS).close()


def report_hangs(watcher):
    """Keeps the server up to date with the diagnoses that this process makes, until the watcher is closed."""
    reported = None
    renew_time = 0
    while not watcher.closed.wait(POLL_SECONDS):
        diagnosis = watcher.diagnosis
        if diagnosis is None:
            if reported:
                send(watcher.env, "", 0)
            reported = None
        elif not watcher.made_diagnosis:
            reported = None  # Another process has taken over.
        elif diagnosis.message != reported or time.monotonic() >= renew_time:
            send(watcher.env, diagnosis.message, watcher.pause_start)
            reported = diagnosis.message
            renew_time = time.monotonic() + RENEW_SECONDS

    if reported:
        send(watcher.env, "", 0)
