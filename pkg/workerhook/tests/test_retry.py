"""Tests that only a successful retry erases the failure of a torchrun."""

import shlex
import sys
import unittest

from cluster import SOURCE, TORCHRUN, has_gloo_flight_recorder, on_demand
from test_required import ShellTestCase

sys.path.insert(0, str(SOURCE))
from trainjob_retry import identify_work  # noqa: E402

# The arguments are the name of the work, and what the last rank does in each try of it. It does not import PyTorch.
SCRIPT = """
    import itertools, os, sys, time
    name, *modes = sys.argv[1:]
    rank = os.environ["RANK"]
    count = next(count for count in itertools.count() if not os.path.exists(f"{name}-{rank}-{count}"))
    os.mkdir(f"{name}-{rank}-{count}")
    ranks = int(os.environ["WORLD_SIZE"])
    while not all(os.path.exists(f"{name}-{other}-{count}") for other in range(ranks)):
        time.sleep(0.1)
    mode = modes[count] if int(rank) == ranks - 1 else "succeed"
    if mode == "raise":
        raise ValueError(f"{name} {count}")
    if mode == "die":
        os.kill(os.getpid(), 9)
    if mode == "stop":
        os.killpg(0, 15)
    if mode == "peer":
        raise RuntimeError("Connection closed by peer")
    if mode == "serve":
        while not os.path.exists("end"):
            time.sleep(0.1)
    if mode == "native":
        os.execv("/bin/true", ["true"])
    """
ELASTIC = {"elastic": True, "processes": 1, "env": {"PET_NNODES": "1:2", "PET_RDZV_CONF": "last_call_timeout=1"}}


class RetryTest(ShellTestCase):
    def run_lines(self, *lines, **options):
        self.run_script_file("\n".join(lines), **{"script": SCRIPT, **options})
        self.assertNotIn("is off", self.pods[0].log)

    def run_inline(self, line):
        """bash replaces itself with the last command."""
        self.start(SCRIPT, command=["bash", "-c", line.replace("torchrun", shlex.join(TORCHRUN)), "bash"], pods=1, prologue="")
        self.expect_success()

    def expect_no_result(self, last_try):
        self.assertTrue((self.directory / last_try).exists(), self.logs())
        self.assertIsNone(self.pods[0].result)

    def test_evaluation_after_a_crash(self):
        self.run_inline("torchrun $1 train raise; torchrun $1 evaluate succeed")
        self.expect_result(0, error="ValueError: train 0", required=True)

    @on_demand
    def test_first_of_two_crashes(self):
        self.run_lines("torchrun $1 train die", "torchrun $1 evaluate raise")
        self.expect_result(0, summary="Rank 1 died of signal 9 (Killed)", required=True)

    @on_demand
    def test_seed_in_a_variable(self):
        self.run_lines("for seed in 1 2; do SEED=$seed torchrun $1 train raise succeed; done")
        self.expect_result(0, error="ValueError: train 0", required=True)

    def test_loop_until_success(self):
        self.run_lines("for try in 1 2 3 4; do torchrun --rdzv-id $try $1 train raise die native && break; done")
        self.expect_no_result("train-1-2")

    @on_demand
    def test_retry_as_the_last_command(self):
        self.run_inline("torchrun $1 train raise succeed; torchrun $1 train raise succeed")
        self.expect_no_result("train-1-1")

    def test_restart_by_torchrun(self):
        self.run_lines("torchrun --max-restarts=1 $1 train raise succeed")
        self.expect_no_result("train-1-1")

    @on_demand
    def test_retry_that_is_stopped(self):
        self.run_lines("for try in 1 2; do torchrun $1 train raise stop; done", processes=1)
        self.expect_result(0, error="ValueError: train 0", required=True)

    def test_restart_that_timeout_stops(self):
        wait = "until [ -e train-0-1 ]; do sleep 0.1; done"
        self.run_lines("timeout 3600 torchrun --max-restarts=1 $1 train raise serve &", wait, "kill -ALRM $!", "wait", processes=1)
        self.expect_no_result("train-0-1")

    @on_demand
    def test_restart_that_loses_a_peer_under_timeout(self):
        self.run_lines("timeout 3600 torchrun --max-restarts=1 $1 train raise peer", processes=1)
        self.expect_result(0, kind="PeerError", required=None)

    @on_demand
    def test_restart_that_dies_under_timeout(self):
        self.run_lines("timeout 3600 torchrun --max-restarts=1 $1 train raise die", "torchrun $1 evaluate succeed", processes=1)
        self.expect_result(0, summary="Rank 0 died of signal 9 (Killed)", required=True)

    @on_demand
    def test_retry_that_loses_a_peer_after_the_first_worker_has_succeeded(self):
        prefix = self.delay_rank(1, until="[ ! -e train-1-0 ] || [ -e train-0-1 ]")
        self.run_lines("for try in 1 2; do torchrun $1 train raise peer; done", prefix=prefix)
        self.expect_result(0, kind="Exit", required=True)

    @on_demand
    def test_retry_of_only_the_first_crash(self):
        self.run_lines("torchrun $1 a raise succeed", "torchrun $1 b raise", "torchrun $1 a raise succeed")
        self.expect_result(0, summary="A worker of an earlier torchrun has failed, and no retry has succeeded", required=True)

    @on_demand
    def test_retry_of_both_crashes(self):
        self.run_lines("for try in 1 2; do torchrun $1 a raise succeed; torchrun $1 b die succeed; done")
        self.expect_no_result("b-1-1")

    @on_demand
    def test_both_retries_crash(self):
        self.run_lines("for try in 1 2; do torchrun $1 a raise raise; torchrun $1 b raise raise; done")
        self.expect_result(0, error="ValueError: a 1", required=True)

    @on_demand
    def test_fallback_that_looks_like_the_first_command(self):
        self.run_lines("torchrun $1 train raise succeed || BATCH=8 torchrun $1 train raise succeed")
        self.expect_result(0, error="ValueError: train 0", required=True)

    @on_demand
    def test_tolerated_fallback_that_looks_like_the_first_command(self):
        self.run_lines("TRAINJOB_IGNORE_ERRORS=true torchrun $1 train raise succeed || torchrun $1 train raise succeed")
        self.expect_no_result("train-1-1")

    def test_both_tries_crash_before_an_evaluation(self):
        self.run_lines("X=$(echo raise)", "torchrun $1 train $X $X || torchrun $1 train $X $X --resume", "torchrun $1 evaluate succeed")
        self.expect_result(0, error="ValueError: train 1", required=True)

    @on_demand
    def test_evaluation_after_a_failed_fallback(self):
        self.run_lines("torchrun $1 train raise raise || BATCH=8 torchrun $1 train raise raise", "torchrun $1 evaluate succeed")
        self.expect_result(0, error="ValueError: train 0", required=True)

    @on_demand
    def test_crash_beside_another_torchrun(self):
        wait = "until [ -e a-1-0 ]; do sleep 0.1; done"
        self.run_lines("torchrun $1 a serve &", wait, f"torchrun --master-port {self.reserve_port()} $1 b raise", "touch end", "wait")
        self.expect_result(0, error="ValueError: b 0", required=True)

    @on_demand
    def test_lost_peer_in_a_pod_of_fixed_training(self):
        self.run_lines("torchrun $1 train peer", processes=1)
        self.expect_result(0, kind="PeerError", required=None)

    @on_demand
    def test_evaluation_after_a_lost_peer_in_the_first_elastic_pod(self):
        self.run_lines("torchrun $1 train peer", "torchrun $1 evaluate succeed", **ELASTIC)
        self.expect_result(0, kind="PeerError", required=True)

    @on_demand
    def test_restart_after_a_lost_peer_in_the_first_elastic_pod(self):
        self.run_lines("torchrun --max-restarts=1 $1 train peer succeed", **ELASTIC)
        self.expect_no_result("train-0-1")

    @on_demand
    def test_lost_peer_under_timeout_in_the_first_elastic_pod(self):
        self.run_lines("timeout 3600 torchrun $1 train peer", **ELASTIC)
        self.expect_result(0, kind="PeerError", required=None)

    @on_demand
    @unittest.skipUnless(has_gloo_flight_recorder(), "requires hang detection")
    def test_hang_does_not_stop_the_next_torchrun(self):
        script = """
            import sys, time, torch.distributed as dist
            dist.init_process_group("gloo")
            dist.barrier()
            time.sleep(int(sys.argv[1 + dist.get_rank()]))
            dist.barrier()
            """
        self.run_lines("torchrun $1 0 3600", "torchrun $1 3 3 && touch evaluated", script=script, deadline=8)
        self.assertTrue((self.directory / "evaluated").exists(), self.logs())
        self.expect_result(0, kind="Hang", stop=True, required=True)


class IdentityTest(unittest.TestCase):
    def identify(self, line, directory="/src"):
        """The words before torchrun are the environment."""
        variables, _, arguments = line.partition("torchrun")
        return identify_work("\0".join(["torchrun", *arguments.split(), ""]), directory, "\0".join([*variables.split(), ""]))

    def test_changes(self):
        for template, is_retry in {
            "torchrun --master-port {} t.py": True,
            "torchrun --master_port={0} --rdzv_id=job-{0} t.py": True,
            "torchrun --rdzv-id {0} --rdzv-endpoint host:{0} t.py": True,
            "torchrun --main_process_port {0} t.py --dist-url=tcp://host:{0} train.port={0}": True,
            "MASTER_PORT={0} PORT={0} PET_RDZV_ID=a{0} PET_RDZV_ENDPOINT=host:{0} torchrun t.py": True,
            "SHLVL={0} OLDPWD=/{0} _=/{0} torchrun t.py": True,
            "torchrun t.py --seed {}": False,
            "torchrun t{}.py": False,
            "torchrun t.py --report {}": False,
            "torchrun t.py --use-port --seed={}": False,
            "torchrun t.py --device cuda:{}": False,
            "torchrun t.py --data-url s3://bucket/{}": False,
            "torchrun --rdzv-endpoint host{}:1 t.py": False,
            "SEED={} torchrun t.py": False,
            "EXPORT={} torchrun t.py": False,
        }.items():
            with self.subTest(template):
                self.assertEqual(self.identify(template.format(1)) == self.identify(template.format(2)), is_retry)

    def test_added_port(self):
        self.assertEqual(self.identify("A=1 B=2 torchrun t.py"), self.identify("B=2 MASTER_PORT=1 A=1 torchrun --master-port 1 t.py"))

    def test_other_directory(self):
        self.assertNotEqual(self.identify("torchrun t.py", "/a"), self.identify("torchrun t.py", "/b"))
