def report_progress(epoch, loss):
    import json, ssl, urllib.request

    status = {
        "progressPercentage": 100 * epoch // EPOCHS,
        "metrics": [{"name": "loss", "value": f"{loss:.4f}"}],
        "lastUpdatedTime": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()),
    }
    with open(os.environ["KUBEFLOW_TRAINER_SERVER_TOKEN"]) as token:
        headers = {"Content-Type": "application/json", "Authorization": "Bearer " + token.read()}
    request = urllib.request.Request(os.environ["KUBEFLOW_TRAINER_SERVER_URL"], json.dumps({"trainerStatus": status}).encode(), headers)
    try:
        context = ssl.create_default_context(cafile=os.environ["KUBEFLOW_TRAINER_SERVER_CA_CERT"])
        urllib.request.urlopen(request, timeout=5, context=context).close()
    except OSError as error:
        print("progress was not reported:", repr(error))
