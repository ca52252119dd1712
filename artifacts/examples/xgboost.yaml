# Trains a digit classifier with XGBoost on two nodes. It needs no GPUs.
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainJob
metadata:
  name: xgboost
  namespace: default
spec:
  runtimeRef:
    name: xgboost-distributed
  trainer:
    numNodes: 2
    command:
    - sh
    - -ec
    - |
      cat > /tmp/train.py <<'EOF'
      import os
      import socket
      import time

      import numpy as np
      import xgboost as xgb
      from sklearn.datasets import load_digits
      from xgboost.tracker import RabitTracker

      rank, size = int(os.environ["DMLC_TASK_ID"]), int(os.environ["DMLC_NUM_WORKER"])
      port = int(os.environ["DMLC_TRACKER_PORT"])

      # The tracker's name resolves only after its pod has started. The address can be IPv4 or IPv6.
      while True:
          try:
              tracker_ip = socket.getaddrinfo(os.environ["DMLC_TRACKER_URI"], port)[0][4][0]
              break
          except socket.gaierror:
              time.sleep(1)

      # The first node runs the tracker, which connects the workers to each other.
      if rank == 0:
          tracker = RabitTracker(n_workers=size, host_ip=tracker_ip, port=port, sortby="task")
          tracker.start()

      images, labels = load_digits(return_X_y=True)
      train, test = np.split(np.random.default_rng(0).permutation(len(labels)), [1440])
      with xgb.collective.CommunicatorContext(
          dmlc_tracker_uri=tracker_ip, dmlc_tracker_port=port, dmlc_task_id=str(rank), dmlc_retry=20
      ):
          if rank == 0:
              print(f"XGBoost {xgb.__version__}: {xgb.collective.get_world_size()} processes start at epoch 1")
          shard = xgb.DMatrix(images[train[rank::size]], labels[train[rank::size]], nthread=1)
          params = {"objective": "multi:softmax", "num_class": 10, "max_depth": 4, "nthread": 1}
          history = {}
          model = xgb.train(params, shard, 30, evals=[(shard, "train")], evals_result=history, verbose_eval=False)

      if rank == 0:
          accuracy = np.mean(model.predict(xgb.DMatrix(images[test])) == labels[test])
          print(f"epoch 30/30 loss {history['train']['mlogloss'][-1]:.4f} accuracy {accuracy:.3f}")
          tracker.wait_for()
      EOF
      exec python -u /tmp/train.py
