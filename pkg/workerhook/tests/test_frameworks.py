"""Runs a sample of the cases of TestDiagnostics without a cluster. It checks the termination messages instead of the status."""

import re
import shutil
import textwrap

import yaml

from cluster import SOURCE, TrainingTestCase, has_gloo_flight_recorder

DIAGNOSTICS = SOURCE.parents[2] / "test/e2e/testdata/diagnostics"
CASES = yaml.safe_load((DIAGNOSTICS / "cases.yaml").read_text())
DEADLINE = 40


def build_script(case):
    def insert(marker):
        return textwrap.indent(case.get("insert", {}).get(marker[2], "").strip(), marker[1])

    return re.sub(r"( *)# insert: (\w+)", insert, (DIAGNOSTICS / "scripts" / f"{case['script']}.py").read_text())


class FrameworkTest(TrainingTestCase):
    def run_case(self, case):
        if case.get("want", {}).get("text") == "Hang" and not has_gloo_flight_recorder():
            self.skipTest("requires hang detection")
        shutil.copytree(DIAGNOSTICS / "project", self.directory, dirs_exist_ok=True)
        processes = case.get("processes", 2)
        command = ["sh", "-c", "exec " + case.get("command", "torchrun train.py")]
        self.start(build_script(case), processes=processes, deadline=DEADLINE, command=command, prologue="")

        want = case.get("want")
        if not want:
            self.expect_success()
            self.assertEqual([pod.result for pod in self.pods], [None, None])
            return

        self.expect_failure()
        causes = [pod.result for pod in self.pods if pod.result and pod.result["kind"] != "PeerError"]
        self.assertEqual({cause.get("rank") for cause in causes}, {want["rank"]}, self.logs())
        self.assertIn(want["text"], causes[0]["summary"])
        self.assertIn(f"at {self.line_of(want.get('line', '# fault'))} in ", causes[0]["summary"])


for sampled in filter(lambda case: case.get("sample"), CASES):
    setattr(FrameworkTest, f"test_{sampled['name']}", lambda self, case=sampled: self.run_case(case))
