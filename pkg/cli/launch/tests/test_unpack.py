import collections
import os
import shutil
import signal
import subprocess
import sys
import unittest

from pods import NO_FILES_LINE, PodTest

# Runs the launcher's child without its parent. An audit hook can interrupt it once, just before a change of the file system.
CHILD = """
import errno, itertools, json, os, pathlib, sys, time
launcher, root, directory, settings, script = sys.argv[1:]
sys.path.insert(0, launcher)
from trainjob_launcher import main, volume
volume.TURN_SECONDS = {head_start}
time.sleep = lambda _: None
steps, interrupted = itertools.count(1), False
def hook(event, args):
    global interrupted
    if event in ("os.rename", "os.mkdir", "os.symlink", "os.remove") or event == "open" and args[2] & os.O_CREAT:
        step = next(steps)
        if not interrupted and {when}:
            interrupted = True
            {interrupt}
sys.addaudithook(hook)
main.start(root, pathlib.Path(directory), json.loads(settings), ["sh", "-ec", script], None)
"""

OLD = {"train.py": "1", "same": "1", "stale": "1", "lib": "1", "conf/": "", "conf/a": "1", "link": "->conf"}
NEW = {"train.py": "2", "same": "1", "lib/": "", "lib/a": "2", "conf/": "", "conf/a": "2", "link/": "", "link/a": "3", "last": "->same"}


class UnpackTest(PodTest):
    def assert_conflict(self, run, names):
        before = self.root.files()
        output = self.run_pod(run, "touch started", code=125)
        self.assertRegex(output, rf"^Error: .* something else wrote: {names}\. .*an empty directory.*\n$")
        self.assertEqual(self.root.files(), before)

    def test_first_line_describes_the_directory(self):
        for run, origin in ("a", "first used by"), ("a", "first used by"), ("b", "has files from before"):
            first_line = self.run_pod(run, "touch result").splitlines()[0]
            self.assertEqual(first_line, f"Working directory: a/b on claim results ({origin} this TrainJob)")

        shutil.rmtree(self.root.dir / ".trainjob")
        self.assertIn("has files from before", self.run_pod("c"))

    def test_files_of_the_program_are_kept(self):
        self.root.pack({"train.py": "1", "model": "1", "log": "1", "gone": "1", "out/": "", "out/a": "1"})
        self.run_pod("a", "printf 2 > model; printf 2 > log; printf 2 > fetched; rm -r gone out; ln -s . out; chmod +x train.py")
        written = {"train.py": "1", "model": "2", "log": "2", "fetched": "2", "out": "->."}
        self.run_pod("a")
        self.assertEqual(self.root.files(), written)

        self.root.pack({"train.py": "2", "model": "1", "fetched": "2", "out/": "", "out/a": "1", ".trainjob": "", "trainjob-logs": ""})
        self.assertIn("changed them: model, out\n", self.run_pod("b"))
        self.assertEqual(self.root.files(), {**written, "train.py": "2"})

        # The upload of an identical copy has not turned the program's file into code.
        self.root.pack({"train.py": "2"}, mode=0o755)
        self.run_pod("c", "test -x train.py && test -f fetched")

    def test_edit_of_a_file_that_was_already_there(self):
        self.root.dir.mkdir(parents=True)
        (self.root.dir / "train.py").write_text("1")
        self.root.pack({"train.py": "1"})
        self.run_pod("a")

        # A rejected run does not count as the previous one, so submitting it again does not skip the file.
        self.root.pack({"train.py": "2", "new": "2"})
        self.assert_conflict("b", "train.py")
        self.assert_conflict("c", "train.py")

        (self.root.dir / "train.py").rename(self.root.dir / "train.old")
        self.run_pod("c")
        self.assertEqual(self.root.files(), {"train.py": "2", "new": "2", "train.old": "1"})

    def test_edit_of_a_file_that_the_program_has_saved(self):
        for run, script in ("1", "true"), ("2", "echo saved >> config.yaml"):
            self.root.pack({"config.yaml": run})
            self.run_pod(run, script)

        for content in "3", "1":
            self.root.pack({"config.yaml": content})
            self.assert_conflict("3", "config.yaml")

        self.root.pack({})
        self.run_pod("4", "grep saved config.yaml")

    def test_script_that_was_edited_on_the_claim(self):
        upload = {"train.py": "1", "run.sh": "1", "config.yaml": "1"}
        self.root.pack(upload)
        self.run_pod("a", "printf 2 | tee train.py run.sh config.yaml")
        self.assert_conflict("b", "train.py, run.sh")
        self.run_pod("a", "grep 2 train.py")

        # The user fetches one script, and renames the other.
        self.root.pack({**upload, "train.py": "2"})
        (self.root.dir / "run.sh").rename(self.root.dir / "run.old")
        self.run_pod("c")
        self.assertEqual(self.root.files(), {"train.py": "2", "run.sh": "1", "run.old": "2", "config.yaml": "2"})

    def test_upload_below_a_file_of_the_program(self):
        self.run_pod("a", "touch lib")
        self.root.pack({"lib/": "", "lib/a.py": "1"})
        self.assert_conflict("b", "lib, lib/a.py")

    def test_restart_after_another_run_has_replaced_the_code(self):
        for run, content in ("a", "1"), ("b", "2"), ("a", "1"):
            self.root.pack({"README": content})
            self.run_pod(run)
        self.assertEqual(self.root.files(), {"README": "2"})

    def test_bytecode_of_old_code_is_not_used(self):
        for run in "1", "2":
            self.root.pack({"module.py": f"print({run})"})
            self.assertRegex(self.run_pod(run, "python -c 'import module'; sleep 1"), f"\n{run}\n{NO_FILES_LINE}$")

    def test_concurrent_pods(self):
        for run, files in ("old", OLD), ("new", NEW):
            files = {**files, **{f"file{i}": f"{run} {i}" for i in range(300)}}
            self.root.pack(files)
            for pod in [self.start(run, f"test $(cat file* | grep -o {run} | wc -l) = 300") for _ in range(8)]:
                self.finish(pod)
            self.assertEqual(self.root.files(), files)


class InterruptionTest(PodTest):
    def start_child(self, script="true", when="False", interrupt="pass", head_start=0):
        program = CHILD.format(when=when, interrupt=interrupt, head_start=head_start)
        root = self.root
        return self.spawn([sys.executable, "-S", "-c", program, root.launcher, root.path, root.dir, root.settings("new"), script])

    def interrupt_at_each_step(self, interrupt):
        """Yields a pod that has been interrupted while it replaces OLD with NEW."""
        self.root.pack(OLD)
        self.run_pod("old")
        self.root.dir.rename(self.root.path / "old")
        self.root.pack(NEW)
        marker = self.root.path / "interrupted"

        for step in range(1, 1000):
            shutil.copytree(self.root.path / "old", self.root.dir, symlinks=True)
            pod = self.start_child(when=f"step == {step}", interrupt=f"os.mkfifo({str(marker)!r}); {interrupt}")
            os.waitid(os.P_PID, pod.pid, os.WEXITED | os.WSTOPPED | os.WNOWAIT)
            if not marker.exists():
                self.finish(pod)
                self.assertGreater(step, len(NEW))
                return
            yield pod
            marker.unlink()
            shutil.rmtree(self.root.dir)

    def test_killed_pod(self):
        for pod in self.interrupt_at_each_step(f"os.kill(os.getpid(), {signal.SIGKILL:d})"):
            self.finish(pod, -signal.SIGKILL)
            self.assertRegex(self.finish(self.start_child()), "\nRemoved, because they are no longer uploaded: stale\n$")
            self.assertEqual(self.root.files(), NEW)
            self.assertEqual(list(self.root.dir.glob(".trainjob/tmp/*")), [])

    def test_slow_pod(self):
        for pod in self.interrupt_at_each_step(f"os.kill(os.getpid(), {signal.SIGSTOP:d})"):
            self.finish(self.start_child("printf 9 | tee train.py conf/a lib/a; printf 1 > stale; rm last"))
            written = self.root.files()
            pod.send_signal(signal.SIGCONT)
            self.finish(pod)
            self.assertEqual(self.root.files(), written)

    def test_error_of_the_file_system(self):
        for pod in self.interrupt_at_each_step("raise OSError(errno.ESTALE, 'Stale file handle')"):
            self.finish(pod)
            self.assertEqual(self.root.files(), NEW)

    def test_deciding_pod_has_a_head_start(self):
        self.root.pack(NEW)
        stop_after_decision = f"os.kill(os.getpid(), {signal.SIGSTOP:d})"
        first = self.start_child(when="os.path.exists('.trainjob/code/new')", interrupt=stop_after_decision)
        os.waitid(os.P_PID, first.pid, os.WSTOPPED | os.WNOWAIT)

        second = self.start_child(head_start=3600)
        self.assertRaises(subprocess.TimeoutExpired, second.wait, 2)
        self.assertEqual(self.root.files(), {})

        first.send_signal(signal.SIGCONT)
        self.finish(first)
        self.finish(second)
        self.assertEqual(self.root.files(), NEW)


@unittest.skipUnless(os.environ.get("TRAINJOB_MOUNTS"), "run it with hack/with-glusterfs.sh")
class NetworkFileSystemTest(PodTest):
    def test_four_pods_on_two_mounts(self):
        """Each of 50 directories gets a first run, and a second one that replaces its code."""
        nodes = []
        for mount in os.environ["TRAINJOB_MOUNTS"].split(os.pathsep):
            nodes.append(self.new_root())
            (nodes[-1].path / "workdir").symlink_to(mount)

        results = collections.Counter()
        for directory in range(50):
            for run, files in ("old", OLD), ("new", NEW):
                files = {**files, **{f"conf/{i}.yaml": f"{run} {i}" for i in range(20)}}
                check = f"test $(cat conf/*.yaml | grep -o {run} | wc -l) = 20 && grep -q {files['train.py']} train.py && echo checked"
                workdir = {"claim": "results", "dir": f"{self.root.path.name}/{directory}"}
                for node in nodes:
                    node.pack(files)
                    node.dir = node.path / "workdir" / workdir["dir"]

                commands = [node.command(run, check, workdir=workdir) for node in nodes * 2]
                pods = [self.spawn(command, {"JOB_COMPLETION_INDEX": str(index)}) for index, command in enumerate(commands)]
                for index, pod in enumerate(pods):
                    output = pod.communicate()[0]
                    log = nodes[index % len(nodes)].dir / f"trainjob-logs/{run}/pod-{index}-attempt-001.log"
                    is_logged = log.exists() and sorted(log.read_text().splitlines()) == sorted(output.splitlines())
                    results["passed" if pod.returncode == 0 and is_logged else f"exit {pod.returncode}, logged {is_logged}: {output}"] += 1

        self.assertEqual(dict(results), {"passed": 400})
