import os
import re
import signal
import sys
import time
import unittest

from cluster import TrainingTestCase, has_gloo_flight_recorder, on_demand

DEADLINE = 16
SHORT_DEADLINE = 8

HANG_ON = """
    def load_batch():
        if rank == {rank}:
            {fault}  # fault
    load_batch()
    dist.all_reduce(tensor)
"""
BLOCKED_LOCK = "lock = threading.Lock(); lock.acquire(); lock.acquire()"


def setUpModule():
    if not has_gloo_flight_recorder():
        raise unittest.SkipTest("this version of PyTorch has no flight recorder for Gloo")


class HangTest(TrainingTestCase):
    def wait_for_stop(self):
        """Returns the result of a pod that has stopped its workers. The others can lose their peers before they do so too."""
        self.wait_for("the final results", lambda: all("time" in (pod.result or {}) for pod in self.pods))
        stopped = [pod.result for pod in self.pods if pod.result.get("stop")]
        self.assertTrue(stopped, self.logs())
        return stopped[0]

    def expect_stop(self, rank, pod_index, text):
        """Waits until every pod has the final diagnosis, and prints it."""
        self.wait_for_stop()
        for pod in range(len(self.pods)):
            self.expect_result(pod, kind="Hang", rank=rank, podIndex=pod_index)
            result = self.pods[pod].result
            self.assertIn(text, result["summary"] + "\n" + result["details"])
            self.assertLess(result["since"], result["time"])
        started = float(re.search(r"started at (\d+)", self.pods[0].log)[1])
        print(f"\n{time.time() - started:.0f}s: {self.pods[0].result['summary']}", file=sys.stderr)

    def expect_line(self, rank, pod_index):
        self.expect_stop(rank, pod_index, f"Hang at {self.line_of('# fault')} in load_batch\nrank {rank} has not joined all_reduce")
        self.expect_failure()

    def test_blocked_lock_with_a_sigterm_handler(self):
        # torchrun would wait for the hung process for longer than the test does.
        script = "\n    signal.signal(signal.SIGTERM, lambda *_: None)" + HANG_ON.format(rank=3, fault=BLOCKED_LOCK)
        self.start(script, deadline=DEADLINE, env={"TORCH_ELASTIC_SHUTDOWN_TIMEOUT": "3600"})
        self.expect_line(3, 1)
        for pod in self.pods:
            self.assertEqual(pod.log.count("trainjob-hook: watching the gloo collectives of 4 processes"), 1, self.logs())

    @on_demand
    def test_deadline_counts_from_the_last_progress_of_any_rank(self):
        # Rank 1 stops advancing before rank 0 first reads the progress counter.
        script = """
            alone = dist.new_group([1])
            def load_batch():
                if rank == 1:
                    time.sleep(8)
                    print(f"last step at {time.time()}")
                    dist.all_reduce(tensor, group=alone)
                    time.sleep(3600)  # fault
            load_batch()
            dist.all_reduce(tensor)
            """
        self.start(script, pods=1, deadline=40)
        self.expect_line(1, 0)
        last_step = int(re.search(r"last step at (\d+)", self.pods[0].log)[1])
        self.assertGreaterEqual(self.pods[0].result["time"] - last_step, 37)

    @on_demand
    def test_busy_loop(self):
        self.start(HANG_ON.format(rank=0, fault="while True: pass"), deadline=DEADLINE)
        self.expect_line(0, 0)

    @on_demand
    def test_only_process_of_its_pod(self):
        script = "\n    signal.signal(signal.SIGTERM, lambda *_: None)" + HANG_ON.format(rank=1, fault=BLOCKED_LOCK)
        self.start(script, processes=1, deadline=DEADLINE, env={"TORCH_ELASTIC_SHUTDOWN_TIMEOUT": "3600"})
        self.expect_line(1, 1)

    @on_demand
    def test_held_gil(self):
        self.start(HANG_ON.format(rank=2, fault="ctypes.PyDLL(None).sleep(3600)"), deadline=DEADLINE)
        self.expect_stop(2, 1, "rank 2 did not respond")
        self.expect_failure()

    @on_demand
    def test_process_that_freezes_while_it_polls_the_termination_message(self):
        fault = "os.pread = lambda *_: ctypes.PyDLL(None).sleep(3600); time.sleep(3600)"
        self.start(HANG_ON.format(rank=1, fault=fault), pods=1, deadline=DEADLINE)
        self.expect_stop(1, 0, "rank 1 did not respond")

    @on_demand
    def test_sigstop(self):
        self.start(HANG_ON.format(rank=1, fault="os.kill(os.getpid(), signal.SIGSTOP)"), deadline=DEADLINE)
        self.expect_stop(1, 0, "rank 1 did not respond")

    @on_demand
    def test_sigstop_of_the_process_that_hosts_an_elastic_store(self):
        fault = "print('stopping'); os.kill(os.getpid(), signal.SIGSTOP)"
        self.start(HANG_ON.format(rank=0, fault=fault), deadline=DEADLINE, elastic=True)
        self.wait_for("the fault", lambda: any("stopping" in pod.log for pod in self.pods))
        self.expect_stop(0, 0 if "stopping" in self.pods[0].log else 1, "rank 0 did not respond")

    @on_demand
    def test_mismatched_collective(self):
        self.start("dist.broadcast(tensor, 0) if rank == 2 else dist.all_reduce(tensor)  # fault", deadline=DEADLINE)
        self.expect_stop(2, 1, f"rank 2 called broadcast at {self.line_of('# fault')} in <module>, but ranks 0, 1 and 3")

    def test_extra_collective_that_has_finished(self):
        # Gloo finishes a collective without data at once, as NCCL can one that differs from the others' call.
        script = """
            torch.optim.SGD([torch.ones(1, requires_grad=True)], lr=1)
            if rank == 1:
                dist.all_reduce(torch.ones(0))  # fault
            dist.barrier()
        """
        self.start(script, pods=1, processes=3, deadline=SHORT_DEADLINE)
        self.expect_stop(1, 0, f"rank 1 called all_reduce at {self.line_of('# fault')} in <module>, but ranks 0 and 2 called barrier")

    @on_demand
    def test_subgroups(self):
        # Rank 3 has joined the most collectives, and rank 2 is missing from the group in which the most ranks wait.
        self.start(
            """
            pair = [dist.new_group([0, 1]), dist.new_group([2, 3])][rank // 2]
            for _ in range(1 + 10 * (rank // 2)):
                dist.all_reduce(tensor, group=pair)
            def load_batch():
                if rank == 3:
                    time.sleep(3600)  # fault
            load_batch()
            dist.all_reduce(tensor, group=pair)
            dist.all_reduce(tensor)
            """,
            deadline=DEADLINE,
        )
        self.expect_line(3, 1)

    @on_demand
    def test_barrier_in_a_finally_block(self):
        script = """
            try:
                assert rank != 1, "bad batch"
                dist.all_reduce(tensor)
            finally:
                dist.barrier()
            """
        self.start(script, processes=1, deadline=DEADLINE)
        error = f"AssertionError: bad batch at {self.line_of('bad batch')}"
        self.expect_stop(1, 1, f"Hang at {self.line_of('barrier')} in <module> while handling {error}")

    @on_demand
    def test_installed_package(self):
        env = self.install_package("import time\ndef load(): time.sleep(3600)")
        self.start("import library\nif rank == 1: library.load()\ndist.all_reduce(tensor)", pods=1, deadline=DEADLINE, env=env)
        self.expect_stop(1, 0, f"Hang at {self.line_of('load()')} in <module> > library.py:2 in load")

    @on_demand
    def test_pipeline(self):
        self.start(
            """
            def load_batch():
                if rank == 1:
                    time.sleep(3600)  # fault
            load_batch()
            dist.send(tensor, rank + 2) if rank < 2 else dist.recv(tensor, rank - 2)
            dist.all_reduce(tensor)
            """,
            deadline=DEADLINE,
        )
        self.expect_line(1, 0)

    @on_demand
    def test_two_hung_processes(self):
        self.start("if rank in (1, 2): time.sleep(3600)\ndist.all_reduce(tensor)", deadline=DEADLINE)
        self.expect_stop(None, None, "no single process can be identified: ranks 1 and 2 have not joined all_reduce")

    @on_demand
    def test_store_that_does_not_respond(self):
        self.start(HANG_ON.format(rank=0, fault="os.kill(os.getppid(), signal.SIGSTOP); time.sleep(3600)"), deadline=DEADLINE)
        result = self.wait_for_stop()  # Without the store, the pods cannot share a diagnosis.
        self.assertIn("could not compare its state with the other processes", result["summary"])
        self.assertNotIn("rank", result)

    @on_demand
    def test_collective_timeout_without_a_deadline(self):
        self.start(HANG_ON.format(rank=1, fault=BLOCKED_LOCK), env={"COLLECTIVE_TIMEOUT": "40"})
        self.expect_failure()
        for index, pod in enumerate(self.pods):
            self.expect_result(index, kind="Hang", rank=1, podIndex=0, stop=None)
            self.assertIn(self.line_of("# fault"), pod.result["summary"])

    @on_demand
    def test_collective_timeout_in_an_except_block(self):
        script = """
            try:
                open("checkpoint")
            except FileNotFoundError:
                time.sleep(3600) if rank == 1 else dist.all_reduce(tensor)
            """
        self.start(script, pods=1, env={"COLLECTIVE_TIMEOUT": "30"})
        self.expect_failure()
        self.expect_result(0, kind="Hang", rank=1)

    @on_demand
    def test_exception_that_ends_a_pause(self):
        script = """
            try:
                while rank == 1 and not os.path.getsize(os.environ["TRAINJOB_TERMINATION_LOG"]):
                    time.sleep(0.1)
                assert rank == 0, "download failed"
                dist.barrier()
            finally:
                dist.destroy_process_group()
                time.sleep(0.1 * rank)
            """
        self.start(script, pods=1, deadline=30)
        self.expect_failure()
        self.expect_result(0, kind="Exception", rank=1, error="AssertionError: download failed")


class NeverStoppedTest(TrainingTestCase):
    def test_pause_on_all_ranks(self):
        self.start("time.sleep(35)\ndist.all_reduce(tensor)", pods=1, deadline=6)
        self.expect_success()
        self.assertNotIn("all_reduce", self.logs())

    def test_evaluator_waits_while_a_subgroup_trains(self):
        # Training also outlasts the time after which a process stops without a round.
        script = """
            trainers = dist.new_group([0, 1, 2])
            for _ in range(35 if rank < 3 else 0):
                time.sleep(1)
                dist.all_reduce(tensor, group=trainers)
            dist.broadcast(tensor, 0)
            """
        self.start(script, deadline=12)
        self.expect_success()

    def test_backend_without_a_flight_recorder(self):
        script = """
            class Custom(dist.ProcessGroup):
                def getBackendName(self):
                    return "custom"
            dist.Backend.register_backend("custom", lambda store, rank, size, timeout: Custom(rank, size), devices=["cpu"])
            training = dist.new_group(backend="custom")
            if rank == 0:
                time.sleep(16)
            dist.barrier()
            """
        self.start(script, pods=1, deadline=SHORT_DEADLINE)
        self.expect_success()
        self.assertEqual(self.pods[0].log.count("the backend custom has no readable flight recorder"), 1, self.logs())

    @on_demand
    def test_flight_recorder_that_is_turned_off(self):
        self.start("time.sleep(3600)", pods=1, deadline=DEADLINE, env={"TORCH_FR_BUFFER_SIZE": "0"})
        self.wait_for("the log line", lambda: "TORCH_FR_BUFFER_SIZE=0 turns the flight recorder off" in self.pods[0].log)
        self.assertNotIn("watching", self.pods[0].log)

    @on_demand
    def test_flight_recorder_that_records_nothing(self):
        # PyTorch reads this as 0, so the recorder is off as it is by default in 2.9.
        script = "for _ in range(4):\n    time.sleep(1)\n    dist.all_reduce(tensor)"
        self.start(script, pods=1, deadline=DEADLINE, env={"TORCH_FR_BUFFER_SIZE": "00"})
        self.expect_success()
        self.assertNotIn("watching", self.pods[0].log)

    def test_download_before_init_process_group(self):
        script = """
            import os, time, torch.distributed as dist
            while os.environ["RANK"] == "0" and not os.path.exists("downloaded"): time.sleep(0.1)
            dist.init_process_group("gloo")
            dist.barrier()
            """
        self.start(script, pods=1, deadline=SHORT_DEADLINE, prologue="")

        # The third diagnosis comes after the deadline.
        diagnosis = f"rank 0 has not joined init_process_group; it is at {self.line_of('downloaded')}"
        self.wait_for("three diagnoses", lambda: self.pods[0].log.count(diagnosis) >= 3)
        (self.directory / "downloaded").touch()
        self.expect_success()
        self.assertIsNone(self.pods[0].result)

    @on_demand
    def test_pause_on_one_rank_is_withdrawn(self):
        self.start(
            """
            def recorded():
                return os.path.getsize(os.environ["TRAINJOB_TERMINATION_LOG"]) > 0
            while rank == 0 and not recorded():
                time.sleep(0.1)
            dist.all_reduce(tensor)
            while recorded():
                time.sleep(0.1)
            """,
            pods=1,
            deadline=30,
        )
        self.expect_success()
        self.assertIn("rank 0 has not joined all_reduce", self.pods[0].log)

    @on_demand
    def test_pause_before_a_monitored_barrier_is_withdrawn(self):
        script = "while rank == 0 and not os.path.exists('go'): time.sleep(0.1)\ndist.monitored_barrier()\ntime.sleep(3600)"
        self.start(script, processes=1, deadline=DEADLINE)
        self.wait_for("the diagnosis", lambda: all(pod.result for pod in self.pods))
        self.expect_result(1, kind="Hang", rank=0)
        (self.directory / "go").touch()
        self.wait_for("the withdrawal", lambda: not any(pod.result for pod in self.pods))

    @on_demand
    def test_pause_at_the_end_of_the_script_is_withdrawn(self):
        script = "while rank == 0 and not os.path.getsize(os.environ['TRAINJOB_TERMINATION_LOG']): time.sleep(0.1)\ndist.barrier()"
        self.start(script, pods=1, deadline=30)
        self.expect_success()
        self.assertIsNone(self.pods[0].result)

    @on_demand
    def test_pause_on_one_rank_without_a_deadline(self):
        self.start("if rank == 0: time.sleep(330)\ndist.all_reduce(tensor)", pods=1)
        self.wait_for("training", lambda: "started" in self.pods[0].log)
        time.sleep(100)
        self.expect_success()
        self.assertRegex(self.pods[0].log, r"after 30\ds in one collective: rank 0 has not joined")

    @on_demand
    def test_single_process(self):
        self.start("time.sleep(35)", pods=1, processes=1, deadline=6)
        self.expect_success()
        self.assertIn("hangs are not detected: there is only one process", self.pods[0].log)

    @on_demand
    def test_frozen_job(self):
        script = "print('pid', os.getpid())\nwhile rank == 0 and not os.path.exists('go'): time.sleep(0.1)\ndist.all_reduce(tensor)"
        self.start(script, pods=1, deadline=30)
        self.wait_for("training", lambda: self.pods[0].log.count("pid") == 2)
        time.sleep(2)
        pids = [int(pid) for pid in re.findall(r"pid\s*(\d+)", self.pods[0].log)]
        for action, seconds in (signal.SIGSTOP, 60), (signal.SIGCONT, 4):
            for pid in pids:
                os.kill(pid, action)
            time.sleep(seconds)
        (self.directory / "go").touch()
        self.expect_success()

    @on_demand
    def test_healthy_job_without_a_deadline_does_not_connect_to_the_store(self):
        self.start(
            """
            dist.TCPStore = lambda *args, **kwargs: print("connected")
            for _ in range(20):
                time.sleep(1)
                dist.all_reduce(tensor)
            """,
            pods=1,
            env={"COLLECTIVE_TIMEOUT": "16"},
        )
        self.expect_success()
        self.assertNotIn("connected", self.pods[0].log)
