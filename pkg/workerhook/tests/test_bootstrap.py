"""Tests the script with which kubectl trainjob run starts a container. It is here because it needs a real Python and pip."""

import os
import pathlib
import shutil
import subprocess
import sys
import sysconfig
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
        for name in "source", "code", "packages":
            (self.root / name).mkdir()
        (source / "venv.py").write_text("raise Exception('the project hides the standard library')")
        (source / "requirements.txt").write_text("--no-index\n./extra-2-py3-none-any.whl")
        with zipfile.ZipFile(source / "extra-2-py3-none-any.whl", "w") as wheel:
            wheel.writestr("extra.py", "VERSION = 2")
            wheel.writestr("extra-2.dist-info/METADATA", "Metadata-Version: 2.1\nName: extra\nVersion: 2\n")
            wheel.writestr("extra-2.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n")
            wheel.writestr("extra-2.dist-info/RECORD", "")
        shutil.make_archive(str(self.root / "archive/code"), "gztar", source)

    def bootstrap(self, python, requirements, *command):
        env = {"PATH": os.pathsep.join([os.path.dirname(python), os.defpath]), "HOME": "/proc/none"}
        args = [python, "-c", BOOTSTRAP.read_text(), self.root, requirements, *command]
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
