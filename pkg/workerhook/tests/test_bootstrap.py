"""Tests the script with which kubectl trainjob run starts a container. It is here because it needs a real Python and pip."""

import io
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import sysconfig
import tarfile
import tempfile
import unittest
import zipfile

from cluster import on_demand

BOOTSTRAP = pathlib.Path(__file__).resolve().parents[2] / "cli/launch/bootstrap.py"


class BootstrapTest(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(tempfile.mkdtemp(prefix="bootstrap-"))
        self.addCleanup(shutil.rmtree, self.root)
        source = self.root / "source"
        source.mkdir()
        (source / "venv.py").write_text("raise Exception('the project hides the standard library')")
        (source / "requirements.txt").write_text("--no-index\n./extra-2-py3-none-any.whl")
        with zipfile.ZipFile(source / "extra-2-py3-none-any.whl", "w") as wheel:
            wheel.writestr("extra.py", "VERSION = 2")
            wheel.writestr("extra-2.dist-info/METADATA", "Metadata-Version: 2.1\nName: extra\nVersion: 2\n")
            wheel.writestr("extra-2.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n")
            wheel.writestr("extra-2.dist-info/RECORD", "")
        self.pack()

    def pack(self):
        (self.root / "archive").mkdir(exist_ok=True)
        with tarfile.open(self.root / "archive/code.tar.gz", "w:gz") as archive:
            for file in (self.root / "source").iterdir():
                archive.add(file, file.name)

    def bootstrap(self, python, requirements, *command):
        env = {"PATH": os.pathsep.join([os.path.dirname(python), os.defpath]), "HOME": "/proc/none"}
        args = [python, "-c", BOOTSTRAP.read_text(), self.root, json.dumps({"id": "a", "requirements": requirements}), *command]
        with subprocess.Popen(args, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as self.process:
            return self.process.stdout.read()

    def test_command_replaces_the_process(self):
        output = self.bootstrap(sys.executable, "", "sh", "-c", "echo $$ *.txt; yes | head -1")
        self.assertEqual(output, f"{self.process.pid} requirements.txt\ny\n")

    def test_errors(self):
        self.assertIn("Error: cannot run missing", self.bootstrap(sys.executable, "", "missing"))
        self.assertIn("Error: pip failed to install venv.py", self.bootstrap(sys.executable, "venv.py", "true"))
        self.assertEqual(self.process.returncode, 1)

    @on_demand
    def test_requirements_are_kept(self):
        script = "import extra; print('version', extra.VERSION)"
        self.assertIn("Successfully installed", self.bootstrap(sys.executable, "requirements.txt", "python", "-c", script))
        self.assertEqual(self.bootstrap(sys.executable, "requirements.txt", "python", "-c", script), "version 2\n")

        # The requirements name an uploaded file, which may have changed.
        (self.root / "source/new").touch()
        self.pack()
        self.assertIn("Successfully installed", self.bootstrap(sys.executable, "requirements.txt", "python", "-c", script))

    @on_demand
    def test_virtual_environment_without_pip(self):
        venv = self.root / "venv"
        subprocess.run([sys.executable, "-m", "venv", "--without-pip", venv], check=True)
        packages = pathlib.Path(sysconfig.get_path("purelib", vars={"base": venv}))
        for name in "extra.py", "base.py":
            (packages / name).write_text("VERSION = 1")

        script = "import base, extra; print('versions', base.VERSION, extra.VERSION)"
        self.assertIn("versions 1 2", self.bootstrap(venv / "bin/python", "requirements.txt", "python", "-c", script))

    @on_demand
    @unittest.skipUnless(list(pathlib.Path("/usr/lib").glob("python3*/EXTERNALLY-MANAGED")), "needs an externally managed Python")
    def test_externally_managed_python(self):
        script = "import extra; print('version', extra.VERSION)"
        self.assertIn("version 2", self.bootstrap("/usr/bin/python3", "requirements.txt", "python", "-c", script))


# Sends a signal to the process just before its nth change of the file system.
INTERRUPT = """
import os, sys
def hook(event, args, count=[0]):
    if event in ("os.rename", "os.mkdir", "os.symlink", "os.remove") or event == "open" and args[2] & os.O_CREAT:
        count[0] += 1
        if count[0] == {step}:
            os.kill(os.getpid(), {signal})
sys.addaudithook(hook)
"""

# A name that ends in a slash is a directory, and content that starts with "->" is a link.
OLD = {"train.py": "1", "same": "1", "stale": "1", "lib": "1", "conf/": "", "conf/a": "1", "link": "->conf"}
NEW = {"train.py": "2", "same": "1", "lib/": "", "lib/a": "2", "conf/": "", "conf/a": "2", "link/": "", "link/a": "3", "last": "->same"}


class WorkdirTest(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(tempfile.mkdtemp(prefix="bootstrap-"))
        self.addCleanup(shutil.rmtree, self.root)
        self.dir = self.root / "workdir/a/b"
        (self.root / "archive").mkdir()

    def pack(self, files, mode=0o644):
        with tarfile.open(self.root / "archive/code.tar.gz", "w:gz") as archive:
            for name, content in files.items():
                member = tarfile.TarInfo(name)
                member.mode = mode
                if name.endswith("/"):
                    member.type = tarfile.DIRTYPE
                elif content.startswith("->"):
                    member.type, member.linkname = tarfile.SYMTYPE, content[2:]
                else:
                    member.size = len(content)
                archive.addfile(member, io.BytesIO(content.encode()))

    def start(self, run, script="true", prelude=""):
        settings = json.dumps({"id": run, "workdir": {"dir": "a/b"}})
        args = [sys.executable, "-B", "-S", "-c", prelude + BOOTSTRAP.read_text(), self.root, settings, "sh", "-ec", script]
        process = subprocess.Popen(args, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def finish(self, process):
        output = process.communicate()[0]
        self.assertEqual(process.returncode, 0, output)
        return output

    def run_pod(self, run, script="true"):
        return self.finish(self.start(run, script))

    def files(self):
        found = {}
        for path in self.dir.rglob("*"):
            name = str(path.relative_to(self.dir))
            if name.startswith(".trainjob"):
                continue
            if path.is_symlink():
                found[name] = "->" + os.readlink(path)
            elif path.is_dir():
                found[name + "/"] = ""
            else:
                found[name] = path.read_text()
        return found

    def test_files_of_the_program_are_kept(self):
        self.pack({"train.py": "1", "model": "1", "log": "1", "gone": "1", "out/": "", "out/a": "1"})
        self.run_pod("a", "printf 2 > model; printf 2 > log; printf 2 > fetched; rm -r gone out; ln -s . out; chmod +x train.py")
        written = {"train.py": "1", "model": "2", "log": "2", "fetched": "2", "out": "->."}
        self.run_pod("a")
        self.assertEqual(self.files(), written)

        self.pack({"train.py": "2", "model": "1", "fetched": "2", "out/": "", "out/a": "2", ".trainjob": ""})
        self.assertIn("changed them: model, out\n", self.run_pod("b"))
        self.assertEqual(self.files(), {**written, "train.py": "2"})

        # The upload of an identical copy has not turned the program's file into code.
        self.pack({"train.py": "2", "fetched": "1"}, mode=0o755)
        self.assertIn("changed them: fetched\n", self.run_pod("c", "test -x train.py"))

    def test_bytecode_of_old_code_is_not_used(self):
        for run in "1", "2":
            self.pack({"module.py": f"print({run})"})
            self.assertEqual(self.run_pod(run, f"{sys.executable} -c 'import module'; sleep 1"), f"{run}\n")

    def interrupt_at_each_step(self, signal_number):
        """Yields a pod that has been interrupted while it replaces OLD with NEW."""
        self.pack(OLD)
        self.run_pod("old")
        self.dir.rename(self.root / "old")
        self.pack(NEW)

        for step in range(1, 1000):
            shutil.copytree(self.root / "old", self.dir, symlinks=True)
            pod = self.start("new", prelude=INTERRUPT.format(step=step, signal=int(signal_number)))
            if os.waitid(os.P_PID, pod.pid, os.WEXITED | os.WSTOPPED | os.WNOWAIT).si_code == os.CLD_EXITED:
                self.finish(pod)
                self.assertGreater(step, len(NEW))
                return
            yield pod
            shutil.rmtree(self.dir)

    def test_killed_pod(self):
        for pod in self.interrupt_at_each_step(signal.SIGKILL):
            pod.communicate()
            self.assertEqual(self.run_pod("new"), "Removed, because they are no longer uploaded: stale\n")
            self.assertEqual(self.files(), NEW)
            self.assertEqual(list(self.dir.glob(".trainjob/tmp/*")), [])

    def test_slow_pod(self):
        for pod in self.interrupt_at_each_step(signal.SIGSTOP):
            self.run_pod("new", "printf 9 | tee train.py conf/a lib/a; printf 1 > stale; rm last")
            written = self.files()
            pod.send_signal(signal.SIGCONT)
            self.finish(pod)
            self.assertEqual(self.files(), written)

    def test_concurrent_pods(self):
        for run, files in ("old", OLD), ("new", NEW):
            files = {**files, **{f"file{i}": f"{run} {i}" for i in range(300)}}
            self.pack(files)
            for pod in [self.start(run, f"test $(cat file* | grep -o {run} | wc -l) = 300") for _ in range(8)]:
                self.finish(pod)
            self.assertEqual(self.files(), files)
