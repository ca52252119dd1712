import io
import json
import pathlib
import subprocess
import sys
import sysconfig
import unittest
import zipfile

from pods import SOURCE, PodTest, kill_all, on_demand

sys.path.insert(0, str(SOURCE))
from trainjob_launcher.requirements import depends_on_upload

PRINT_VERSION = ["python", "-c", "import extra; print('version', extra.VERSION)"]
WHEEL = "extra-1-py3-none-any.whl"

# A project that builds without a package index.
PYPROJECT = '[build-system]\nrequires = []\nbuild-backend = "backend"\nbackend-path = ["."]'
BACKEND = f"""
import os, shutil, time
def build_wheel(directory, *_, **__):
    os.mkdir("build")  # Like setuptools, it fails if another build uses the directory.
    time.sleep(float(os.environ.get("BUILD_SECONDS", 0)))
    shutil.copy("contents", directory + "/{WHEEL}")
    os.rmdir("build")
    return "{WHEEL}"
"""


# Like many tools, the command can start other programs with its own interpreter.
MAIN = """
import subprocess, sys
def main():
    return subprocess.call([sys.executable, *sys.argv[1:]]) if sys.argv[1:] else print("command", VERSION)
"""


def wheel(version, release="1"):
    """Returns a wheel whose code has a version. By default, its own version is always the same."""
    data = io.BytesIO()
    info = f"extra-{release}.dist-info"
    with zipfile.ZipFile(data, "w") as archive:
        archive.writestr("extra.py", f"VERSION = {version}{MAIN}")
        archive.writestr(f"{info}/METADATA", f"Metadata-Version: 2.1\nName: extra\nVersion: {release}\n")
        archive.writestr(f"{info}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n")
        archive.writestr(f"{info}/entry_points.txt", "[console_scripts]\nextra-command = extra:main\n")
        archive.writestr(f"{info}/RECORD", "extra.py,,\n")
    return data.getvalue()


class RequirementsTest(unittest.TestCase):
    def test_independent_lines(self):
        for text in [
            "# ./comment\n\ntorch\r\nruamel.yaml  # libs/x",
            "transformers[torch,sentencepiece] >=4.1, <5.*",
            "torch==2.4.0+cu121 ; sys_platform == 'linux'",
            "six==1.16.0 \\\n    --hash=sha256:ab \\\n    --hash=sha256:cd",
            "git+https://example.com/a/b.git@main#egg=b",
            "-e git+ssh://git@example.com/a/b.git#egg=b",
            "b[x] @ git+https://${TOKEN}@example.com/b ; python_version > '3'",
            "https://example.com/flash_attn-2-cp312-cp312-linux_x86_64.whl",
            "--extra-index-url=https://example.com/whl\n-i https://example.com\n--trusted-host example.com\n--pre",
            "--no-index\n--find-links /shared/wheels",
        ]:
            self.assertFalse(depends_on_upload(text), text)

    def test_dependent_lines(self):
        for line in [
            "libs/mylib",
            "mylib/",
            ".[train]",
            "-e mylib",
            "-r base.txt",
            "--constraint=pins.txt",
            "mylib-1.tar.gz",
            "mylib.zip[x]",
            WHEEL,
            "mylib @ file:libs/mylib",
            "git+file:///trainjob/code/mylib",
            "--find-links wheels",
            "--find-links /trainjob/code/wheels",
            "--no-index --find-links wheels",
            "${LIBRARY}",
        ]:
            self.assertTrue(depends_on_upload(f"torch\n{line}\nnumpy"), line)


class PackagesTest(PodTest):
    def install(self, run, command=PRINT_VERSION, **fields):
        return self.run_pod(run, command, requirements="requirements.txt", **fields)

    def enter(self, run, command, code=0, **options):
        script = (SOURCE / "trainjob_launcher/enter.py").read_text()
        return self.finish(self.spawn([sys.executable, "-I", "-S", "-c", script, self.root.dir, run, json.dumps(options), *command]), code)

    def test_error(self):
        self.root.pack({"requirements.txt": "not a requirement"})
        self.assertRegex(self.install("a", code=1), "\nError: pip failed to install requirements.txt\n$")

    def pack_project(self, version):
        project = {"libs/mylib/pyproject.toml": PYPROJECT, "libs/mylib/backend.py": BACKEND, "libs/mylib/contents": wheel(version)}
        self.root.pack({"requirements.txt": "--no-index\nlibs/mylib", "venv.py": "raise SystemExit('shadowed')", **project})

    def test_pods_take_turns_to_build(self):
        """The first pod is killed while it builds. The second takes longer than the others wait without a sign of life."""
        self.pack_project(1)
        self.start("a", env={"BUILD_SECONDS": "3600"}, requirements="requirements.txt")
        self.wait_for_file("libs/mylib/build")
        kill_all(f"TEST_ROOT={self.root.path}")
        (self.root.dir / "libs/mylib/build").rmdir()

        pods = [self.start("a", PRINT_VERSION, env={"BUILD_SECONDS": "20"}, requirements="requirements.txt") for _ in range(3)]
        output = "".join(self.finish(pod) for pod in pods)
        self.assertEqual((output.count("Successfully installed"), output.count("version 1\n")), (1, 3))

    def test_fix_of_a_local_project(self):
        for run in "1", "2":
            self.pack_project(run)
            self.assertIn(f"version {run}\n", self.install(run))

        self.assertNotIn("Successfully installed", self.install("2"))
        self.assertIn("Successfully installed", (self.root.dir / "trainjob-logs/2/pod-0-attempt-001.log").read_text())

        for run, version in ("1", 1), ("2", 2), ("", 2):
            self.assertEqual(self.enter(run, PRINT_VERSION), f"version {version}\n")

    def test_other_code_reuses_packages_from_an_index(self):
        index = self.root.path / "index"
        index.mkdir()
        (index / WHEEL).write_bytes(wheel(1))
        for run in "1", "2":
            self.root.pack({"requirements.txt": f"--no-index\n--find-links {index}\nextra", "train.py": run})
            self.assertIn("version 1\n", self.install(run))
            if run == "1":
                (index / WHEEL).unlink()

    def test_enter_with_a_read_only_home(self):
        self.root.dir.mkdir(parents=True)
        output = self.enter("", ["sh", "-c", "touch ~/history; python3 -m site --user-base || true"], spareHome=str(self.root.path))
        self.assertEqual(output, "/proc/none/.local\n")
        self.assertTrue((self.root.path / "history").exists())

    def test_enter_without_a_run(self):
        self.assertIn("Error: cannot enter", self.enter("", ["true"], code=1))
        self.root.dir.mkdir(parents=True)
        self.assertEqual(self.enter("", ["sh", "-c", "echo $PWD; ls -A; exit 5"], code=5), f"{self.root.dir}\n")

    @on_demand
    def test_virtual_environment_without_pip(self):
        venv = self.root.path / "venv"
        subprocess.run([sys.executable, "-m", "venv", "--without-pip", venv], check=True)
        packages = pathlib.Path(sysconfig.get_path("purelib", vars={"base": venv}))
        for name in "extra.py", "base.py":
            (packages / name).write_text("VERSION = 1")

        self.root.pack({"requirements.txt": f"--no-index\n./{WHEEL}", WHEEL: wheel(2)})
        script = "import base, extra; print('versions', base.VERSION, extra.VERSION)"
        self.assertIn("versions 1 2", self.install("a", ["python", "-c", script], python=venv / "bin/python"))

    @on_demand
    @unittest.skipUnless(list(pathlib.Path("/usr/lib").glob("python3*/EXTERNALLY-MANAGED")), "needs an externally managed Python")
    def test_externally_managed_python(self):
        self.root.pack({"requirements.txt": f"--no-index\n./{WHEEL}", WHEEL: wheel(2)})
        self.assertIn("version 2", self.install("a", python="/usr/bin/python3"))
