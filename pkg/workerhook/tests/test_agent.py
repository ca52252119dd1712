"""Tests that torchrun's own failure counts under the launcher of kubectl trainjob run."""

import json
import sys
import tarfile
import zipapp

from cluster import SOURCE, on_demand
from test_required import ShellTestCase


class AgentTest(ShellTestCase):
    def run_launcher(self, lines, **options):
        archive = self.directory / "trainjob/archive"
        archive.mkdir(parents=True)
        zipapp.create_archive(SOURCE.parents[1] / "cli/launch/python", archive / "launcher.zip")
        tarfile.open(archive / "code.tar.gz", "w:gz").close()
        launcher = [sys.executable, archive / "launcher.zip", json.dumps({"id": "a", "name": "a"})]
        self.run_script_file(lines, prefix=launcher, **options)
        self.assertNotRegex(self.pods[0].log, r"trainjob-hook(: |\.pth)")

    def test_workers_that_are_not_python(self):
        self.run_launcher("torchrun --no-python sh -c 'exit $RANK'")
        self.expect_result(0, kind="Exit", summary="torchrun failed: rank 1 exited with code 1", required=True)

    def test_rendezvous_that_times_out(self):
        self.run_launcher("torchrun --nnodes=2 --rdzv-conf=timeout=1 $1 succeed")
        self.expect_result(0, kind="Exit", required=True)
        self.assertRegex(self.pods[0].result["summary"], "^torchrun failed: .*Timed out")

    def test_mistyped_option_of_the_executable(self):
        self.run_launcher("torchru''n --nproc-per-gpu=2 $1")
        self.expect_result(0, summary="torchrun failed: SystemExit: unrecognized arguments: --nproc-per-gpu=2", required=True)

    def test_tested_result(self):
        self.run_launcher("torchrun --no-python false || true")
        self.assertIsNone(self.pods[0].result)

    def test_successful_retry(self):
        train = "torchrun --no-python test -e fixed"
        self.run_launcher(f"{train}; test -s $TRAINJOB_TERMINATION_LOG || exit 1; touch fixed; {train}")
        self.assertIsNone(self.pods[0].result)

    @on_demand
    def test_other_torchrun_after_a_failure(self):
        self.run_launcher("torchrun --no-python sh -c 'exit $RANK'; torchrun $1 succeed")
        self.expect_result(0, summary="torchrun failed: rank 1 exited with code 1", required=True)

    @on_demand
    def test_retry_that_the_script_stops(self):
        train = "torchrun --no-python sh -c 'test -e fixed || exit 3; kill 0'"
        self.run_launcher(f"{train}; touch fixed; {train}", processes=1)
        self.expect_result(0, summary="torchrun failed: rank 0 exited with code 3", required=True)

    def test_stop_by_the_script(self):
        self.run_launcher("torchrun $1 serve &\nuntil [ -e 0 ] && [ -e 1 ]; do sleep 0.1; done\nkill $!\nwait")
        self.assertIsNone(self.pods[0].result)

    def test_stop_of_workers_that_are_not_python(self):
        self.run_launcher("torchrun --no-python sh -c 'kill 0'")
        self.assertIsNone(self.pods[0].result)

    def test_the_hook_in_the_workers_decides(self):
        self.run_launcher("torchrun $1", script="import os; os._exit(143)")
        self.assertIsNone(self.pods[0].result)

    def test_other_processes_are_unchanged(self):
        script = """
            import sys
            print("loaded", [name for name in [*sys.modules, *sys.path] if name.startswith("trainjob") or name.endswith("/hook")])
            """
        self.run_launcher('echo "path ${PYTHONPATH-unset}"\npython $1', script=script)
        self.assertIn("path unset\nloaded []\n", self.pods[0].log)

    def test_script_that_sets_its_own_path(self):
        self.run_launcher("PYTHONPATH=$PWD python -m torch.distributed.launch --use-env --no-python false")
        self.expect_result(0, kind="Exit", required=True)
