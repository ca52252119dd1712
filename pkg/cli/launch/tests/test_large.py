"""Tests the code that does not fit a Secret: its archive on the claim, and the cost of unpacking it."""

import gzip
import hashlib
import json
import os
import random
import shutil
import signal
import sys

from pods import SOURCE, PodTest

# Runs the launcher's child, and prints how often it has called each function that reaches the file system.
COUNTING_CHILD = """
import builtins, collections, io, json, os, pathlib, sys
launcher, root, directory, settings, kill_at = sys.argv[1:]
sys.path.insert(0, launcher)
from trainjob_launcher import enter, main, volume
calls = []
def count(module, name):
    function = getattr(module, name)
    def counted(*args, **kwargs):
        calls.append(name)
        if 0 < int(kill_at) <= len(calls):
            os.kill(os.getpid(), 9)
        return function(*args, **kwargs)
    setattr(module, name, counted)
for name in "open write fsync close stat lstat mkdir rename listdir symlink readlink unlink rmdir".split():
    count(os, name)
count(io, "open")
count(builtins, "open")
volume.TURN_SECONDS = float(os.environ.get("TURN_SECONDS", 3600))
enter.execute = lambda *_: print(json.dumps(collections.Counter(calls)))
main.start(root, pathlib.Path(directory), json.loads(settings), ["torchrun"], None)
"""

FILES = 400


def make_project(version):
    files = {"train.py": version, "lib/": ""}
    for i in range(FILES):
        files[f"lib/{i // 10}/"] = ""
        files[f"lib/{i // 10}/{i}.py"] = f"{version} {i}\n" * 100
    return files


class StoredArchiveTest(PodTest):
    def store(self, files):
        """Moves an upload from the Secret to the claim, and returns its path."""
        self.root.pack(files)
        packed = self.root.path / "archive/code.tar.gz"
        digest = hashlib.sha256(gzip.decompress(packed.read_bytes())).hexdigest()
        name = f".trainjob/archives/team/results/{digest}.tar.gz"
        packed.with_name("code.json").write_text(json.dumps({"digest": f"sha256:{digest}", "path": name}))
        path = self.root.path / "workdir" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        return packed.rename(path)

    def test_restart_needs_no_archive(self):
        files = {"train.py": "1", "lib/": "", "lib/a": "2", "link": "->lib/a"}
        archive = self.store(files)
        self.run_pod("a")
        archive.unlink()
        self.run_pod("a")
        self.assertEqual(self.root.files(), files)

    def test_other_code_never_runs(self):
        other = self.store({"train.py": "other"}).read_bytes()
        archive = self.store({"train.py": "1"})
        whole = archive.read_bytes()

        for content in other, whole[:-10], whole + other, b"", b"text":
            archive.write_bytes(content)
            self.assertRegex(self.run_pod("a", "touch started", code=125), "has been changed. .* repeat kubectl trainjob run")
        archive.unlink()
        self.assertRegex(self.run_pod("a", "touch started", code=125), "does not have the uploaded code.* repeat kubectl trainjob run")
        self.assertEqual(self.root.files(), {})

        archive.write_bytes(gzip.compress(gzip.decompress(whole), 1))  # Another build of the plugin compresses differently.
        self.run_pod("a", "grep -x 1 train.py")


class CostTest(PodTest):
    def start_child(self, run, kill_at=0, env=None):
        root = self.root
        return self.spawn(
            [sys.executable, "-S", "-c", COUNTING_CHILD, root.launcher, root.path, root.dir, root.settings(run), str(kill_at)], env
        )

    def count_calls(self, pod):
        return json.loads(self.finish(pod).splitlines()[-1])

    def test_one_of_four_pods_writes(self):
        self.root.pack(make_project("1"))
        calls = [self.count_calls(pod) for pod in [self.start_child("a") for _ in range(4)]]
        self.assertEqual(self.root.files(), make_project("1"))

        self.assertEqual(sorted(pod.get("fsync", 0) for pod in calls), [0, 0, 0, FILES + 2])  # With train.py and the plan.
        self.assertLess(max(sum(pod.values()) for pod in calls if "fsync" in pod), 5 * FILES)

    def test_killed_pod(self):
        generator = random.Random(1)
        for round_number in range(4):
            for run in "1", "2":
                self.root.pack(make_project(run))
                self.finish(self.start_child(run, kill_at=generator.randrange(1, 4 * FILES)), -signal.SIGKILL)
                self.finish(self.start_child(run, env={"TURN_SECONDS": "0"}))
                self.assertEqual(self.root.files(), make_project(run), round_number)
            shutil.rmtree(self.root.dir)

    def test_next_attempt_does_not_wait(self):
        self.root.pack(make_project("1"))
        self.finish(self.start_child("a", kill_at=FILES, env={"TRAINJOB_ATTEMPT": "1"}), -signal.SIGKILL)
        self.finish(self.start_child("a", env={"TRAINJOB_ATTEMPT": "2"}))
        self.assertEqual(self.root.files(), make_project("1"))

    def test_volume_below_an_uploaded_link(self):
        self.root.pack({"data": "->sets", "sets/": ""})
        program = "import sys; sys.path.insert(0, sys.argv[1]); from trainjob_launcher.unpack import unpack; "
        program += "unpack(__import__('pathlib').Path(sys.argv[2]), sys.argv[3], 'a', {'data/images': '/volume'}, False)"
        self.finish(self.spawn([sys.executable, "-B", "-c", program, SOURCE, self.root.path / "archive/code.tar.gz", self.root.dir]))
        self.assertEqual(os.readlink(self.root.dir / "data/images"), "/volume")

    def test_two_runs_create_one_directory(self):
        self.root.pack(make_project("1"))
        for pod in [self.start(run, "test $(ls lib/*/*.py | wc -l) = 400") for run in "abcd"]:
            self.finish(pod)
        self.assertEqual(self.root.files(), make_project("1"))

    def test_memory_does_not_grow_with_the_runs(self):
        self.root.pack(make_project("1"))
        self.run_pod("0")
        runs = self.root.dir / ".trainjob/code"
        plan = json.loads((runs / "0/plan.json").read_text())
        measure = """if True:
            import os, sys, tracemalloc
            sys.path.insert(0, sys.argv[1])
            from trainjob_launcher import enter, unpack
            enter.execute = lambda *_: None
            tracemalloc.start()
            enter.main(sys.argv[2], "", "{}", "true")
            unpack.summarize_plans()
            print(tracemalloc.get_traced_memory()[1])"""

        peaks = []
        for count in 5, 60:
            for number in range(count):
                os.makedirs(runs / str(number), exist_ok=True)
                (runs / str(number) / "plan.json").write_text(json.dumps({**plan, "id": str(number), "number": number}))
            peaks.append(int(self.finish(self.spawn([sys.executable, "-B", "-c", measure, SOURCE, self.root.dir]))))
        self.assertLess(peaks[1], 2 * peaks[0])
