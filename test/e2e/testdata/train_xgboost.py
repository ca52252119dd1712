"""Trains with XGBoost, without a loop that waits for the tracker. Rank 1 crashes during the first attempt."""

import os

import numpy as np
import xgboost as xgb
from xgboost.tracker import RabitTracker

rank, size = int(os.environ["DMLC_TASK_ID"]), int(os.environ["DMLC_NUM_WORKER"])
host, port = os.environ["DMLC_TRACKER_URI"], int(os.environ["DMLC_TRACKER_PORT"])
attempt = os.environ["TRAINJOB_ATTEMPT"]

if rank == 0:
    tracker = RabitTracker(n_workers=size, host_ip="0.0.0.0", port=port, sortby="task")
    tracker.start()

points = np.random.default_rng(rank).normal(size=(500, 4))
with xgb.collective.CommunicatorContext(dmlc_tracker_uri=host, dmlc_tracker_port=port, dmlc_task_id=str(rank)):
    shard = xgb.DMatrix(points, points[:, 0] > 0, nthread=1)
    model = xgb.train({"nthread": 1}, shard, 5)
    print(f"attempt {attempt} trains with {xgb.collective.get_world_size()} workers")
    if rank == 1 and attempt == "1":
        os._exit(3)
    xgb.train({"nthread": 1}, shard, 5, xgb_model=model)

if rank == 0:
    tracker.wait_for()
