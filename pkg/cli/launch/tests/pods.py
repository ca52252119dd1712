"""Runs the launcher as a plain process, with a temporary directory in place of /trainjob."""

import contextlib
import io
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tarfile
import tempfile
import time
import unittest
import zipapp

SOURCE = pathlib.Path(__file__).resolve().parent.parent / "python"
TIMEOUT_SECONDS = 120
NO_FILES_LINE = "The run has saved no files in a/b on claim results\n"

on_demand = unittest.skipUnless(os.environ.get("TRAINJOB_LONG"), "set TRAINJOB_LONG=1")


class Root:
    """The files that a container has in /trainjob."""

    def __init__(self, path):
        self.path = pathlib.Path(path)
        self.dir = self.path / "workdir/a/b"
        self.launcher = self.path / "archive/launcher.zip"
        self.launcher.parent.mkdir()
        (self.path / "readonly").symlink_to("workdir")
        zipapp.create_archive(SOURCE, self.launcher)
        self.pack({})

    def pack(self, files, mode=0o644):
        """Sets the upload. A name that ends in a slash is a directory, and text that starts with "->" is a link."""
        with tarfile.open(self.path / "archive/code.tar.gz", "w:gz") as archive:
            for name, content in files.items():
                content = content.encode() if isinstance(content, str) else content
                member = tarfile.TarInfo(name)
                member.mode = mode
                if name.endswith("/"):
                    member.type = tarfile.DIRTYPE
                elif content.startswith(b"->"):
                    member.type, member.linkname = tarfile.SYMTYPE, content[2:].decode()
                else:
                    member.size = len(content)
                archive.addfile(member, io.BytesIO(content))

    def settings(self, run, **fields):
        workdir = {"claim": "results", "dir": "a/b"}
        return json.dumps({"id": run, "name": run, "namespace": "team", "nodes": 1, "workdir": workdir, **fields})

    def command(self, run, command, python=sys.executable, **fields):
        """Returns the container's command line. A string is a command line for a shell."""
        if isinstance(command, str):
            command = ["bash", "-o", "pipefail", "-c", command]
        return [python, self.launcher, self.settings(run, **fields), *command]

    def files(self):
        """Returns the working directory in the format of pack, without the launcher's own files."""
        found = {}
        for path in self.dir.rglob("*"):
            name = str(path.relative_to(self.dir))
            if name.startswith((".trainjob", "trainjob-logs")):
                continue
            if path.is_symlink():
                found[name] = "->" + os.readlink(path)
            elif path.is_dir():
                found[name + "/"] = ""
            else:
                found[name] = path.read_text()
        return found


class PodTest(unittest.TestCase):
    def setUp(self):
        self.root = self.new_root()

    def new_root(self):
        path = tempfile.mkdtemp(prefix="launcher-")
        self.addCleanup(shutil.rmtree, path)
        return Root(path)

    def spawn(self, args, env=None, stderr=subprocess.STDOUT):
        """Starts a process with the environment of a minimal container. The test's end kills it, and all that it has started."""
        path = os.pathsep.join([os.path.dirname(args[0]), os.path.dirname(sys.executable), os.defpath])
        env = {"PATH": path, "HOME": "/proc/none", "TEST_ROOT": str(self.root.path), **(env or {})}
        process = subprocess.Popen(args, env=env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=stderr, text=True)
        self.addCleanup(process.__exit__, None, None, None)
        self.addCleanup(kill_all, f"TEST_ROOT={self.root.path}")
        return process

    def start(self, run, command="true", env=None, **fields):
        return self.spawn(self.root.command(run, command, **fields), env)

    def finish(self, process, code=0):
        """Returns the remaining output of a process, which must exit with a code."""
        output = process.communicate(timeout=TIMEOUT_SECONDS)[0]
        self.assertEqual(process.returncode, code, output)
        return output

    def run_pod(self, run, command="true", code=0, **fields):
        return self.finish(self.start(run, command, **fields), code)

    def wait_until(self, condition):
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not condition():
            self.assertLess(time.monotonic(), deadline, "timed out")
            time.sleep(0.02)

    def wait_for_file(self, name):
        self.wait_until((self.root.dir / name).exists)


def kill_all(variable):
    """Kills the processes that have an environment variable, as the end of a container does."""
    for process in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            if variable.encode() in pathlib.Path("/proc", process, "environ").read_bytes().split(b"\0"):
                os.kill(int(process), signal.SIGKILL)
