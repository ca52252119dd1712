import os
import pathlib
import shutil
import subprocess
import sys
import unittest
from unittest import mock

from pods import PodTest, kill_all
from test_packages import PRINT_VERSION, WHEEL, wheel

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / "python"))
from trainjob_launcher.requirements import depends_on_upload, has_url

CAN_MOUNT = subprocess.call("unshare --mount true", shell=True, stderr=subprocess.DEVNULL) == 0
INSTALLED = "Successfully installed"


class RulesTest(unittest.TestCase):
    def test_url_of_a_package(self):
        for line, expected in {
            "git+https://example.com/a.git@main": True,
            "a @ https://example.com/a.zip": True,
            "--extra-index-url https://example.com/simple": False,
            "-f https://example.com/wheels": False,
            "torch  # https://example.com": False,
        }.items():
            self.assertEqual(has_url(f"numpy\n{line}"), expected, line)

    @mock.patch("os.getcwd", return_value="/trainjob/workdir/run")
    def test_wheels_on_the_claim(self, _):
        for path, expected in {"wheels": False, "run-wheels": False, "run": True, "run/wheels": True, "x/../run/wheels": True}.items():
            self.assertEqual(depends_on_upload(f"--find-links /trainjob/workdir/{path}\nnumpy", {}), expected, path)

    def test_variable_that_names_an_uploaded_file(self):
        for value, expected in {"pins.txt": True, "/trainjob/code/pins.txt": True, "/etc/pip/pins.txt": False, "": False}.items():
            self.assertEqual(depends_on_upload("numpy", {"PIP_CONSTRAINT": value}), expected, value)


class SharedTest(PodTest):
    """Each run has a directory of its own."""

    def setUp(self):
        super().setUp()
        self.index = self.root.path / "index"
        self.index.mkdir()
        (self.index / WHEEL).write_bytes(wheel(1))
        self.requirements = f"--no-index\n--find-links {self.index}\nextra\n"
        self.root.pack({"requirements.txt": self.requirements})
        self.shared = self.root.path / f"workdir/.trainjob/environments/{os.getuid()}"

    def fields(self, run):
        return {"requirements": "requirements.txt", "workdir": {"claim": "results", "dir": run}}

    def launch(self, run, command=PRINT_VERSION, env=None):
        return self.start(run, command, env, **self.fields(run))

    def assert_installs(self, expected, run, env=None):
        output = self.finish(self.launch(run, env=env))
        self.assertEqual((INSTALLED in output, "version 1\n" in output), (expected, True), output)
        return output

    def test_sweep_installs_once(self):
        pods = [self.launch(run, env={"JOB_COMPLETION_INDEX": index, "LR": run}) for run in "abc" for index in "01"]
        output = "".join(self.finish(pod) for pod in pods)
        self.assertEqual((output.count(INSTALLED), output.count("version 1\n")), (1, 6))
        self.assertRegex(self.assert_installs(False, "d"), r"Packages: requirements.txt was installed on 20\d\d-.* UTC. To get newer")

    def test_comment_gets_newer_versions_and_changes_no_other_run(self):
        self.assert_installs(True, "a")
        (self.index / WHEEL).write_bytes(wheel(2))
        self.root.pack({"requirements.txt": self.requirements + "# again\n"})
        self.assertIn("version 2\n", self.finish(self.launch("b")))
        self.assert_installs(False, "a")

    def test_what_makes_a_new_environment(self):
        self.root.pack({"requirements.txt": self.requirements + "--trusted-host ${HOST}\n"})
        image = self.root.path / f"image/lib/python{sys.version_info.major}.{sys.version_info.minor}/site-packages"
        image.mkdir(parents=True)
        env = {"HOST": "a", "PYTHONUSERBASE": str(self.root.path / "image")}

        self.assert_installs(True, "first", env)
        self.assert_installs(True, "expanded", {**env, "HOST": "b"})
        self.assert_installs(True, "pip", {**env, "PIP_PRE": "1"})
        (image / "other-1.dist-info").mkdir()
        self.assert_installs(True, "image", env)

    def test_own_installation_reaches_no_other_run(self):
        newer = self.root.path / "extra-2-py3-none-any.whl"
        newer.write_bytes(wheel(2, "2"))
        self.assertIn("command 1\n", self.finish(self.launch("a", "extra-command")))
        for run, pip in ("b", "pip"), ("c", "python -m pip"), ("d", "extra-command -m pip"):
            output = self.finish(self.launch(run, f"{pip} install --no-index {newer} && extra-command"))
            self.assertIn("command 2\n", output)
        self.assert_installs(False, "e")

    @unittest.skipUnless(CAN_MOUNT, "needs root")
    def test_environment_is_read_only(self):
        readonly, claim = self.root.path / "readonly", self.root.path / "workdir"
        readonly.unlink()
        readonly.mkdir()
        claim.mkdir()
        command = self.root.command("a", ["python", "-c", "import extra; open(extra.__file__, 'w')"], **self.fields("a"))
        mount = [shutil.which("unshare"), "-m", "sh", "-c", f'mount --bind -o ro {claim} {readonly} && "$@"', "sh"]
        self.assertIn("Read-only file system", self.finish(self.spawn([*mount, *command]), 1))

    def test_next_run_tries_again_after_a_failure(self):
        (self.index / WHEEL).write_bytes(wheel(1)[:100])
        self.finish(self.launch("a"), 1)
        self.assertEqual(os.listdir(self.shared), [])

        (self.index / WHEEL).write_bytes(wheel(1))
        self.assert_installs(True, "b")

    def test_another_run_takes_over(self):
        blocking = self.root.path / "pins.txt"
        os.mkfifo(blocking)  # pip waits for it.
        env = {"PIP_CONSTRAINT": str(blocking)}
        self.launch("a", env=env)
        self.wait_until(lambda: list(self.shared.glob("*/pyvenv.cfg")))
        kill_all(f"TEST_ROOT={self.root.path}")

        blocking.unlink()
        blocking.touch()
        self.assertIn("Waiting for another pod to install the requirements\n", self.assert_installs(True, "b", env))
        self.assertEqual(len([path for path in self.shared.iterdir() if path.is_dir() and not path.is_symlink()]), 1)

    def test_environment_stays_in_the_directory(self):
        self.root.pack({"requirements.txt": f"--no-index\n{WHEEL}", WHEEL: wheel(1)})
        self.assert_installs(True, "local")
        self.assertFalse(self.shared.exists())

        self.root.pack({"requirements.txt": self.requirements})
        (self.root.path / "workdir/.trainjob").touch()  # Even root cannot create a directory in it.
        self.assert_installs(True, "unwritable")
        self.assertTrue(list(self.root.path.glob("workdir/unwritable/.trainjob/packages/*/lib/*/site-packages/extra.py")))
