import os
import shutil
import signal
import subprocess
import sys
import time
import unittest

from pods import NO_FILES_LINE, SOURCE, PodTest, kill_all

sys.path.insert(0, str(SOURCE))
from trainjob_launcher import keep
from trainjob_launcher.saved import File

CAN_MOUNT = subprocess.call("unshare --mount true", shell=True, stderr=subprocess.DEVNULL) == 0
# It does not resume: each start overwrites the pod's shard.
SAVE = "mkdir -p out; echo $CONTENT > out/shard-$JOB_COMPLETION_INDEX; touch $TEST_ROOT/$CONTENT-$JOB_COMPLETION_INDEX"
TRAIN = f"{SAVE}; exec sleep 3600"


class KeepTest(PodTest):
    def start_pod(self, command, content, index=0, attempt=1, **fields):
        env = {"CONTENT": content, "JOB_COMPLETION_INDEX": str(index), "TRAINJOB_ATTEMPT": str(attempt)}
        return self.start("a", command, env, **{"keepFiles": True, **fields})

    def train(self, content, indexes=(0,), command=TRAIN, **options):
        """Returns the pods once each has saved its shard."""
        pods = [self.start_pod(command, content, index, **options) for index in indexes]
        self.wait_until(lambda: all((self.root.path / f"{content}-{index}").exists() for index in indexes))
        return pods

    def drain(self, pods):
        for pod in pods:
            pod.terminate()
        return [self.finish(pod, 143) for pod in pods]

    def copies(self):
        starts = self.root.dir / ".trainjob/starts/a"
        return {str(path.relative_to(starts)): path.read_text().strip() for path in starts.glob("*/kept/**/*") if path.is_file()}

    def test_shards_survive_two_restarts(self):
        self.root.pack({"train.py": "uploaded"})
        indexes = range(4)
        self.drain(self.train("first", indexes, nodes=4))
        outputs = self.drain(self.train("second", indexes, nodes=4, attempt=2))
        self.drain(self.train("third", indexes, nodes=4, attempt=2))  # A resume keeps the number.

        expected = {f"{start}/kept/out/shard-{index}": text for start, text in ((2, "first"), (3, "second")) for index in indexes}
        self.assertEqual(self.copies(), expected)
        for output in outputs:
            self.assertIn("Copied 4 files (24 B) that the run had saved", output)
            self.assertIn("kubectl trainjob cp -n team a:.trainjob/starts/a/2/kept ../a-before-start-2\n", output)
            self.assertIn("kubectl trainjob exec -n team a -- rm -r .trainjob/starts/a/2/kept\n", output)
            self.assertIn("--retries", output)

    def test_pod_that_has_never_started_waits_for_the_copy(self):
        self.drain(self.train("first", nodes=2))
        self.train("second", [1], "rm -r out; " + TRAIN, nodes=2, attempt=2)
        self.assertEqual(self.copies(), {"2/kept/out/shard-0": "first"})

    def test_late_pod_copies_nothing(self):
        self.train("first", nodes=3)
        self.train("first", [1], nodes=3)
        self.finish(self.start_pod(SAVE, "first", 2, nodes=3))
        self.assertEqual(self.copies(), {})

    def test_pod_after_a_short_command_copies_nothing(self):
        for index in 0, 1:
            self.assertNotIn("Copied", self.finish(self.start_pod(SAVE, "first", index, nodes=2)))

    def test_pod_that_joins_running_peers_copies_nothing(self):
        _, replaced = self.train("first", [0, 1], nodes=2)
        self.drain([replaced])
        self.train("second", [1], nodes=2)
        self.assertEqual(self.copies(), {})

    def test_resume_waits_for_the_last_checkpoint(self):
        save_slowly = f"trap 'sleep 5; echo last > out/shard-0; exit' TERM; {SAVE}; while sleep 0.1; do :; done"
        (old,) = self.train("first", command=save_slowly)
        old.terminate()
        output = self.drain(self.train("second"))[0]
        self.assertEqual(self.copies(), {"2/kept/out/shard-0": "last"})
        self.assertIn("Copied 1 file", output)

    def test_resume_after_sigkill(self):
        self.train("first")
        kill_all(f"TEST_ROOT={self.root.path}")
        self.assertIn("Waiting for the earlier pods to stop\n", self.drain(self.train("second"))[0])
        self.assertEqual(self.copies(), {"2/kept/out/shard-0": "first"})

    def test_retries_skip_the_copy(self):
        self.drain(self.train("first", keepFiles=False))
        self.drain(self.train("second", keepFiles=False, attempt=2))
        self.assertEqual(self.copies(), {})

    def test_only_files_of_this_trainjob_count(self):
        self.run_pod("earlier", "echo old > earlier.pt")
        self.root.pack({"train.py": "uploaded"})
        others = "mkdir -p nested/.trainjob/code/other __pycache__; touch nested/model __pycache__/a.pyc; touch -d yesterday unpacked"
        self.drain(self.train("first", command=f"{others}; touch $TEST_ROOT/first-0; exec sleep 3600"))
        for path in self.root.dir.rglob("*"):
            path.chmod(path.stat().st_mode | 0o060)  # The kubelet does this for fsGroup.

        self.assertNotIn("Copied", self.drain(self.train("second", attempt=2))[0])
        self.assertEqual(self.copies(), {})

    def test_link_is_kept_as_a_link(self):
        self.drain(self.train("first", command="ln -s out/shard-0 best; " + TRAIN))
        self.train("second", attempt=2)
        self.assertEqual(os.readlink(self.root.dir / ".trainjob/starts/a/2/kept/best"), "out/shard-0")

    def start_copying(self):
        """Returns a pod of attempt 2 that is in the middle of a copy, and the process that copies."""
        self.drain(self.train("first", command="truncate -s 300M large; " + TRAIN))
        pod = self.start_pod(TRAIN, "second", attempt=2)
        deadline = time.monotonic() + 60
        while not list(self.root.dir.glob(".trainjob/starts/a/tmp-*/kept/large")):
            self.assertLess(time.monotonic(), deadline)
        with open(f"/proc/{pod.pid}/task/{pod.pid}/children") as children:
            child = int(children.read())
        os.kill(child, signal.SIGSTOP)
        return pod, child

    def assert_one_whole_copy(self):
        starts = self.root.dir / ".trainjob/starts/a"
        self.assertEqual([path.parent.name for path in starts.glob("*/kept")], ["2"])
        self.assertEqual(((starts / "2/kept/large").stat().st_size, (starts / "2/kept/out/shard-0").read_text()), (300 << 20, "first\n"))

    def test_kill_during_the_copy(self):
        self.start_copying()
        kill_all(f"TEST_ROOT={self.root.path}")
        self.train("third", attempt=3)
        self.assert_one_whole_copy()

    def test_slow_pod_loses_its_turn(self):
        _, child = self.start_copying()
        self.train("second", [1], attempt=2)
        marker = (self.root.dir / ".trainjob/starts/a/2/since").stat()
        os.kill(child, signal.SIGCONT)
        self.wait_until((self.root.path / "second-0").exists)
        self.assert_one_whole_copy()
        self.assertEqual((self.root.dir / ".trainjob/starts/a/2/since").stat().st_mtime_ns, marker.st_mtime_ns)

    def test_sigterm_removes_the_partial_copy(self):
        pod, child = self.start_copying()
        pod.terminate()
        time.sleep(0.2)
        os.kill(child, signal.SIGCONT)
        self.finish(pod, 143)
        self.assertEqual(list(self.root.dir.glob(".trainjob/starts/a/tmp-*")), [])

    def test_copies_are_removed_once_all_pods_have_succeeded(self):
        self.drain(self.train("first", [0, 1], nodes=2))
        self.finish(self.start_pod(SAVE, "second", 0, attempt=2, nodes=2))
        self.assertEqual(len(self.copies()), 2)
        self.finish(self.start_pod(SAVE, "second", 1, attempt=2, nodes=2))
        self.assertEqual(self.copies(), {})

    def test_copies_stay_in_doubt(self):
        message = self.root.path / "message"
        hidden_crash = f"""printf 'trainjob-hook/v1 {{"required": true, "time": 1}}\\nKeyError\\n' > {message}"""
        self.drain(self.train("first"))
        self.drain(self.train("second", command=f"trap 'exit 0' TERM; {SAVE}; while sleep 0.1; do :; done", attempt=2))
        self.finish(self.start_pod(hidden_crash, "third", attempt=3, messagePath=str(message)))
        self.finish(self.start_pod("exit 1", "fourth", attempt=4), 1)
        self.assertEqual(self.copies(), {"2/kept/out/shard-0": "first", "3/kept/out/shard-0": "second"})

    def test_limit_fails_every_pod(self):
        self.drain(self.train("first", command="truncate -s 51G out.pt; " + TRAIN, nodes=2))
        for pod in [self.start_pod(TRAIN, "second", index, attempt=2, nodes=2) for index in (0, 1)]:
            output = self.finish(pod, 125)
            self.assertRegex(output, r"Error: a restart can overwrite out.pt \(51 GiB\), .* exceeds 50 GiB.* fetch them .* results:a/b")
        self.assertEqual((self.root.dir / "out/shard-0").read_text(), "first\n")
        self.assertEqual(list(self.root.dir.glob(".trainjob/starts/a/*/kept")), [])

    @unittest.skipUnless(CAN_MOUNT, "needs root")
    def test_copies_together_get_a_quarter_of_the_free_space(self):
        self.root.dir.mkdir(parents=True)
        save = self.root.command("a", "head -c 6000000 /dev/zero > model; exit 1", keepFiles=True)
        mount = f'mount -t tmpfs -o size=40m none {self.root.dir} && for TRAINJOB_ATTEMPT in 1 2 3; do export TRAINJOB_ATTEMPT; "$@"; done'
        output = self.finish(self.spawn([shutil.which("unshare"), "-m", "sh", "-c", mount, "sh", *save]), 125)
        self.assertRegex(output, r"(?s)Copied 1 file .*would need 11 MiB, which exceeds 8\.\d MiB, a quarter of the free space")

    @unittest.skipUnless(CAN_MOUNT, "needs root")
    def test_other_volume_is_skipped(self):
        (self.root.dir / "data").mkdir(parents=True)
        mount = f'mount -t tmpfs none {self.root.dir}/data && "$@"'
        command = self.root.command("a", "touch data/cache")
        self.assertIn(NO_FILES_LINE, self.finish(self.spawn([shutil.which("unshare"), "-m", "sh", "-c", mount, "sh", *command])))

    def test_crowded_directory_is_named(self):
        self.drain(self.train("first", command="mkdir cache; (cd cache; seq 10010 | xargs touch); " + TRAIN))
        output = self.drain(self.train("second", attempt=2))[0]
        self.assertIn("Copied 10000 files", output)
        self.assertIn("The copy omits small files in cache/.\n", output)
        self.assertEqual(self.copies()["2/kept/out/shard-0"], "first")


class SelectTest(unittest.TestCase):
    def test_shards_outrank_many_directories(self):
        shards = [File(f"out/shard-{index}", keep.LARGE_BYTES) for index in range(3)]
        files, crowded = keep.select([shards, *([File(f"samples/{index}/image", index)] for index in range(keep.MAX_FILES))])
        self.assertEqual((len(files), files[:3], crowded), (keep.MAX_FILES, shards, ["samples/0/", "samples/1/", "samples/2/"]))


class DoubtTest(PodTest):
    def restart(self, attempt, command, code=0):
        return self.run_pod("a", command, code=code, env={"TRAINJOB_ATTEMPT": str(attempt)}, keepFiles=True)

    def test_crash_that_a_shell_hides(self):
        self.restart(1, "echo best > model; exit 1", 1)
        self.restart(2, "exit 1", 1)
        output = self.restart(3, "echo worse > model; python -c 'raise KeyError'; true")
        self.assertRegex(output, r"(?s)To fetch an earlier copy: kubectl trainjob cp .*/2/kept .*files are kept.*has saved 1 file")
        self.assertEqual([file.read_text() for file in self.root.dir.glob(".trainjob/starts/*/*/kept/model")], ["best\n"])

    def test_backup_of_the_code(self):
        self.restart(1, "mkdir out; cp -r .trainjob out; echo best > out/model; exit 1", 1)
        self.assertIn("Copied 1 file (5 B)", self.restart(2, "exit 1", 1))

    def test_metrics_from_a_stop(self):
        stop = """trap 'echo {\\"loss\\":1} > metrics.json; exit 0' TERM; touch ready; while :; do sleep 0.05; done"""
        pod = self.start("a", stop)
        self.wait_until((self.root.dir / "ready").exists)
        pod.terminate()
        pod.communicate()
        self.assertIn("metrics.json is ignored: it was written while training was being stopped", self.run_pod("a"))
        self.assertNotIn("is ignored", self.run_pod("a", "touch metrics.json"))


class SavedTest(PodTest):
    def test_files_since_the_first_start(self):
        self.root.pack({"train.py": "uploaded"})
        self.run_pod("a", "head -c 2048 /dev/zero > first; exit 1", code=1)
        output = self.run_pod("a", "head -c 1024 /dev/zero > second", env={"TRAINJOB_ATTEMPT": "2"})
        self.assertTrue(output.endswith("\nThe run has saved 2 files (3.0 KiB) in a/b on claim results\n"), output)
        self.assertTrue(self.run_pod("b").endswith(NO_FILES_LINE))
        self.assertIn(NO_FILES_LINE, (self.root.dir / "trainjob-logs/b/pod-0-attempt-001.log").read_text())

    def test_other_claims_are_named(self):
        self.assertIn("no files in a/b on claim results. Not searched: claim x at /x\n", self.run_pod("a", otherClaims=["claim x at /x"]))

    def test_none_needs_all_pods(self):
        self.assertRegex(self.run_pod("a", nodes=2), "\nOther pods may still write files .*\n$")

        self.run_pod("b", env={"JOB_COMPLETION_INDEX": "1"}, nodes=2)
        self.assertTrue(self.run_pod("b", nodes=2).endswith(NO_FILES_LINE))

    def test_failure_before_the_first_file(self):
        message = self.root.path / "message"
        report = 'trainjob-hook/v1 {"rank": 0, "time": 1}\nKeyError\nTraceback\n'
        for run, before, save, after in (
            ("a", report, "true", report + "The run has saved no files."),
            ("b", report, "touch model", report),
            ("c", "", "true", ""),
        ):
            message.write_text(before)
            output = self.run_pod(run, f"{save}; echo cause; exit 1", code=1, messagePath=str(message))
            self.assertEqual((message.read_text(), output.splitlines()[-1]), (after, "cause"))
