"""Tests that pod 0 of an elastic TrainJob succeeds only after all ranks, and that it always ends."""

import sys
import time

from cluster import PROLOGUE, TORCHRUN, TrainingTestCase, on_demand, torch_version

# torchrun with an exit barrier of one second instead of 300. test/e2e.TestFrameworkExamples uses the real one.
IMPATIENT_TORCHRUN = """
from torch.distributed import run
from torch.distributed.elastic.agent.server.api import SimpleElasticAgent as Agent
original = Agent._exit_barrier
def exit_barrier(self):
    self._exit_barrier_timeout = 1
    original(self)
Agent._exit_barrier = exit_barrier
run.main()
"""

# Each pod saves a shard. In the first round, the last pod waits until the test writes its outcome to the file "outcome".
SAVE = """
    import os, pathlib, sys, time
    pod, outcome = os.environ["JOB_COMPLETION_INDEX"], pathlib.Path("outcome")
    started = pathlib.Path(f"started-{pod}")
    is_first_round = not started.exists()
    started.touch()
    if int(pod) == int(os.environ["GROUP_WORLD_SIZE"]) - 1 and is_first_round:
        while not outcome.exists():
            time.sleep(0.1)
        assert outcome.read_text() == "", "the disk is full"
    pathlib.Path(f"shard-{pod}").write_text(os.environ["GROUP_WORLD_SIZE"])
    """

# The first round waits this long for the second pod, and so does a round without it.
SHRINKABLE = {"PET_NNODES": "1:2", "PET_RDZV_CONF": "last_call_timeout=30"}


class ElasticTest(TrainingTestCase):
    def start_elastic(self, script, env=None, command=(sys.executable, "-c", IMPATIENT_TORCHRUN), **options):
        env = {"PET_MAX_RESTARTS": "1", **(env or {})}
        self.start(script, elastic=True, command=command, env=env, **{"processes": 1, "prologue": "", **options})

    def start_last_save(self, **options):
        self.start_elastic(SAVE, **options)
        self.wait_for(
            "pod 0 to wait", lambda: "has finished, and is waiting" in self.pods[0].log or self.pods[0].process.poll() is not None
        )
        self.assertIsNone(self.pods[0].process.poll(), self.logs())

    def set_outcome(self, text):
        (self.directory / "next").write_text(text)
        (self.directory / "next").rename(self.directory / "outcome")

    def shards(self):
        """Returns the number of pods that each shard was saved with."""
        return {path.name: path.read_text() for path in self.directory.glob("shard-*")}

    def test_ordinary_end(self):
        self.start_elastic("", prologue=PROLOGUE, processes=2, command=TORCHRUN)
        self.expect_success()
        self.assertEqual([pod.result for pod in self.pods], [None, None])
        self.assertNotIn("cannot wait", self.pods[0].log)
        self.assertEqual(self.pods[0].log.count("started at"), 2, self.logs())

    @on_demand
    def test_slow_save(self):
        self.start_last_save()
        self.set_outcome("")
        self.expect_success()
        self.assertEqual(self.shards(), {"shard-0": "2", "shard-1": "2"})

    @on_demand
    def test_other_pod_leaves_before_pod_0_finishes(self):
        self.start_elastic("import os, time\nwhile os.environ['JOB_COMPLETION_INDEX'] == '0' and not os.path.exists('go'): time.sleep(0.1)")
        self.wait_for("pod 1 to exit", lambda: self.pods[1].process.poll() is not None)
        (self.directory / "go").touch()
        self.expect_success()

    def start_with_a_pod_that_leaves(self):
        self.start_last_save(pods=3)
        self.wait_for("pod 1 to exit", lambda: self.pods[1].process.poll() is not None)
        time.sleep(25)  # Its heartbeat expires.

    @on_demand
    def test_slow_save_after_another_pod_has_left(self):
        self.start_with_a_pod_that_leaves()
        self.set_outcome("")
        self.expect_success()
        self.assertEqual(self.shards(), {"shard-0": "3", "shard-1": "3", "shard-2": "3"})

    @on_demand
    def test_failed_save_after_another_pod_has_left(self):
        self.start_with_a_pod_that_leaves()
        self.set_outcome("fail")
        self.assertEqual(self.exit_codes(), [1, 0, 1], self.logs())

    def test_failed_save_restarts_the_workers(self):
        self.start_last_save()
        (self.directory / "shard-0").unlink()
        self.set_outcome("fail")
        self.expect_success()
        self.assertEqual(self.shards(), {"shard-0": "2", "shard-1": "2"})

    @on_demand
    def test_failed_save_without_restarts(self):
        self.start_last_save(env={"PET_MAX_RESTARTS": "0"})
        self.set_outcome("fail")
        self.expect_failure()
        self.expect_result(1, error="AssertionError: the disk is full")

    def expect_pod_0_to_finish_alone(self):
        self.assertEqual(self.exit_codes()[0], 0, self.logs())
        self.assertEqual(self.shards(), {"shard-0": "1"})

    @on_demand
    def test_scale_down_during_the_save(self):
        self.start_last_save(env=SHRINKABLE)
        self.pods[1].process.terminate()
        if torch_version() > (2, 4):
            self.expect_pod_0_to_finish_alone()
        else:  # This torchrun closes the rendezvous at SIGTERM, so the controller must restart the TrainJob.
            self.expect_failure()
            self.assertIn("RendezvousClosedError", self.pods[0].log)

    @on_demand
    def test_lost_pod_during_the_save(self):
        self.start_last_save(env=SHRINKABLE)
        self.pods[1].kill()
        self.expect_pod_0_to_finish_alone()

    def test_sigterm_while_pod_0_waits(self):
        self.start_last_save(env={"TORCH_ELASTIC_SHUTDOWN_TIMEOUT": "3600"})
        self.pods[0].process.terminate()
        self.expect_failure()

    @on_demand
    def test_sigterm_handler_of_the_worker(self):
        script = """
            import os, signal, sys, time
            signal.signal(signal.SIGTERM, lambda *_: (time.sleep(1), os.mkdir("saved-" + os.environ["JOB_COMPLETION_INDEX"]), sys.exit(0)))
            print("ready")
            time.sleep(3600)
            """
        self.start_elastic(script, env={"TORCH_ELASTIC_SHUTDOWN_TIMEOUT": "3600"})
        self.wait_for("the handler", lambda: "ready" in self.pods[0].log)
        self.pods[0].process.terminate()
        self.expect_failure()
        self.assertTrue((self.directory / "saved-0").exists(), self.logs())

    def test_signal_that_kills_the_worker_reaches_torchrun(self):
        script = "import os, time\nos.kill(os.getpid(), 9) if os.environ['JOB_COMPLETION_INDEX'] == '0' else time.sleep(3600)"
        self.start_elastic(script, env={"PET_MAX_RESTARTS": "0"})
        self.expect_failure()
        self.assertIn("Signal 9 (SIGKILL)", self.pods[0].log)

    def test_crash_after_a_finished_round_is_required(self):
        self.start_elastic(SAVE + "assert is_first_round or pod != '0', 'second round'\n")
        self.wait_for("pod 0 to wait", lambda: "is waiting for 1 other pod" in self.pods[0].log)
        self.set_outcome("fail")
        self.wait_for("the crash", lambda: "second round" in self.pods[0].termination_log.read_text())
        self.expect_result(0, kind="Exception", required=True)

    def test_unknown_store_layout(self):
        # A future PyTorch keeps each round under another prefix.
        rename = """
from torch.distributed import PrefixStore
from torch.distributed.elastic.rendezvous.dynamic_rendezvous import DynamicRendezvousHandler as Handler
Handler._wrap_store = lambda self, store: PrefixStore("renamed", store)
Handler._get_store = lambda self: PrefixStore("renamed", self._store)  # Its name in 2.4.
from torch.distributed import run
run.main()
"""
        self.start_elastic("", command=[sys.executable, "-c", rename])
        self.expect_success()
        self.assertIn("cannot wait for the other pods", self.pods[0].log)
