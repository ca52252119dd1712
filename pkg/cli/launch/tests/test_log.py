import os
import re
import shutil
import subprocess
import unittest

from pods import NO_FILES_LINE, PodTest

FIRST_LINE = "Working directory: a/b on claim results (first used by this TrainJob)\n"
CAN_MOUNT = subprocess.call("unshare --mount true", shell=True, stderr=subprocess.DEVNULL) == 0


class LogTest(PodTest):
    def setUp(self):
        super().setUp()
        self.log = self.root.dir / "trainjob-logs/a/pod-0-attempt-001.log"

    def test_streams_are_unchanged_and_saved(self):
        script = r"printf 'first '; sleep 0.2; echo error >&2; sleep 0.2; printf 'line\n\r50%%'; kill -9 $$"
        pod = self.spawn(self.root.command("a", script), stderr=subprocess.PIPE)
        streams = pod.stdout.buffer.read(), pod.stderr.read()
        self.assertEqual(streams, (b"first line\n\r50%", FIRST_LINE + "error\n"))
        self.assertEqual(sorted(self.log.read_bytes().decode().split("\n")), sorted([FIRST_LINE.strip(), "error", "first line", "\r50%"]))

    def test_each_pod_and_attempt_has_a_file(self):
        for _ in "start", "restart of the container":
            self.run_pod("a", "echo step", env={"JOB_COMPLETION_INDEX": "3", "TRAINJOB_ATTEMPT": "12"})
        self.run_pod("a", env={"JOB_COMPLETION_INDEX": "3", "TRAINJOB_REPLICA_INDEX": "1"})

        self.assertEqual(sorted(os.listdir(self.log.parent)), ["pod-1-3-attempt-001.log", "pod-3-attempt-012.log"])
        self.assertEqual((self.log.parent / "pod-3-attempt-012.log").read_text().count("step\n"), 2)

    def test_end_of_a_crash_is_saved(self):
        for run in "abcde":
            output = self.run_pod(run, "sleep 3600 & seq 300000 >&2; kill -SEGV $$", code=139)
            self.assertTrue(output.endswith("\n300000\n"))
            self.assertTrue(output == (self.root.dir / f"trainjob-logs/{run}/{self.log.name}").read_text())

    def test_deleted_log_is_recreated(self):
        script = (
            f"until test -s {self.log}; do sleep 0.1; done; rm -r trainjob-logs; until test -s {self.log}; do echo step; sleep 0.1; done"
        )
        self.run_pod("a", script)

    def assert_warns_once(self, output, reason):
        self.assertEqual(re.findall("Warning: .* is incomplete: (.*)", output), [reason])

    def test_unwritable_file(self):
        self.log.parent.mkdir(parents=True)
        self.log.symlink_to("/dev/full")
        output = self.root.path / "output"
        script = f"until grep -q Warning {output}; do echo step; sleep 0.1; done; seq 3; sleep 2; echo end"
        self.finish(self.spawn(["/bin/sh", "-c", f'exec "$@" >{output} 2>&1', "sh", *self.root.command("a", script)]))
        self.assert_warns_once(output.read_text(), "No space left on device")

    def test_stalled_volume(self):
        """Opening a named pipe blocks until it has a reader."""
        self.log.parent.mkdir(parents=True)
        os.mkfifo(self.log)
        output = self.run_pod("a", "head -c 40000000 /dev/zero; exit 7", code=7)
        self.assert_warns_once(output, "the volume is too slow")
        self.assertEqual(output.count("\0"), 40000000)

    def test_limit_marks_the_gap(self):
        self.log.parent.mkdir(parents=True)
        self.log.touch()
        os.truncate(self.log, 1 << 30)
        self.run_pod("a", "seq 1000")
        with open(self.log) as file:
            file.seek(1 << 30)
            self.assertEqual(file.read(), f"\n[{len(FIRST_LINE + NO_FILES_LINE) + 3893} bytes of output were not saved]\n")

    @unittest.skipUnless(CAN_MOUNT, "needs root")
    def test_small_volume_keeps_space_for_checkpoints(self):
        self.root.dir.mkdir(parents=True)
        script = """
            for i in $(seq 40); do seq 20000; sleep 0.02; done
            head -c 3500000 /dev/zero > checkpoint"""
        mount = f'mount -t tmpfs -o size=4m none {self.root.dir} && "$@" && grep -a "were not saved" {self.log}'
        output = self.finish(self.spawn([shutil.which("unshare"), "-m", "sh", "-c", mount, "sh", *self.root.command("a", script)]))
        self.assert_warns_once(output, "it is limited to 1 GiB, and to a tenth of the free space")
