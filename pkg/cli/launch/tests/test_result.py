import json
import os
import time

from pods import PodTest

HEADER = "\ntrainjob-metrics/v1 "
WRITE = """echo '{"loss": 0.1, "best_epoch": 7}' > metrics.json"""
METRICS = {"loss": 0.1, "best_epoch": 7}


class ResultTest(PodTest):
    def setUp(self):
        super().setUp()
        self.message = self.root.path / "termination-log"

    def start(self, run, command="true", env=None, **fields):
        self.message.write_text("")
        return super().start(run, command, env, messagePath=str(self.message), **fields)

    def run_with_file(self, content, run="a", **fields):
        source = self.root.path / "source"
        source.write_bytes(content if isinstance(content, bytes) else json.dumps(content).encode())
        return self.run_pod(run, f"cp {source} metrics.json", **fields)

    def reported(self):
        """Returns the warning and the metrics of the termination message."""
        warning, document = self.message.read_text().partition(HEADER)[2].split("\n")
        return warning, json.loads(document)

    def record(self, run="a"):
        return json.loads((self.root.dir / f"trainjob-logs/{run}/run-{run}.json").read_text())

    def test_top_level_numbers_come_first(self):
        classes = {str(index): dict.fromkeys(["precision", "recall", "f1-score", "support"], 0.5) for index in range(20)}
        self.run_with_file({**classes, "accuracy": 0.9, "macro avg": classes["0"]})
        self.assertEqual(self.reported()[1]["accuracy"], 0.9)

    def assert_ignored(self, output, reason, run="a"):
        warning, metrics = self.reported()
        self.assertIn(reason, warning)
        self.assertIn(f"Warning: {warning}\n", output)
        self.assertIn(warning, (self.root.dir / f"trainjob-logs/{run}/pod-0-attempt-001.log").read_text())
        self.assertEqual((metrics, self.record(run)["metrics"], self.record(run)["metricsWarning"]), ({}, {}, warning))

    def test_record(self):
        source = {"commit": "abc", "modified": True, "image": "pytorch:1", "labels": {"sweep": "lr"}, "env": {"LR": "$(A)"}}
        source.update(nodes=2, elastic=True, processes=4, gpus=4)
        settings = json.loads(self.root.settings("a", **source, messagePath=str(self.message)))
        launcher = self.root.command("a", "")[:2] + [json.dumps({**settings, "command": "train.py --token ***"}), "sh", "-c"]
        self.message.touch()
        self.finish(self.spawn([*launcher, "exit 3"]), 3)
        self.finish(self.spawn([*launcher, WRITE], {"TRAINJOB_ATTEMPT": "2"}))

        record = self.record()
        for attempt in record["attempts"]:
            self.assertLessEqual(*(time.strptime(attempt.pop(key), "%Y-%m-%dT%H:%M:%SZ") for key in ("startTime", "endTime")))
        attempts = [{"attempt": 1, "exitCode": 3}, {"attempt": 2, "exitCode": 0}]
        identity = {"version": 1, "name": "a", "id": "a", "command": "train.py --token ***", "metricsFile": "metrics.json"}
        self.assertEqual(record, {**identity, **source, "attempts": attempts, "metrics": METRICS})
        self.assertEqual(self.reported(), ("", METRICS))

    def test_without_a_claim(self):
        self.run_pod("a", WRITE, workdir=None)
        self.assertEqual(self.reported(), ("", METRICS))

    def test_other_pods_report_nothing(self):
        for env in {"JOB_COMPLETION_INDEX": "1"}, {"TRAINJOB_REPLICA_INDEX": "1"}:
            self.run_pod("a", WRITE, env=env)
            self.assertEqual((self.message.read_text(), list(self.root.dir.rglob("run-*"))), ("", []))

    def test_other_pod_is_unfinished_until_it_succeeds(self):
        marker = "trainjob-logs/a/run-a.json.pod-1-unfinished"
        peer = {"JOB_COMPLETION_INDEX": "1"}
        crash = 'trainjob-hook/v1 {"kind": "Exception", "time": 1, "required": true}\nValueError: x'
        for command, code in ("exit 1", 1), (f"printf %s '{crash}' > {self.message}", 0):
            self.run_pod("a", f"until [ -e {marker} ]; do sleep 0.05; done; {command}", code=code, env=peer)
            self.assertTrue((self.root.dir / marker).exists())

        self.run_pod("a", env={**peer, "TRAINJOB_ATTEMPT": "2"})
        self.assertFalse((self.root.dir / marker).exists())

    def test_failure_leaves_the_message_to_the_log(self):
        output = self.run_pod("a", f"{WRITE}; echo last line >&2; exit 1", code=1)
        self.assertTrue(output.endswith("last line\n"))
        self.assertEqual((self.message.read_text(), self.record()["metrics"]), ("", {}))

    def test_hidden_crash(self):
        result = 'trainjob-hook/v1 {"kind": "Exception", "time": 1, "required": true}\nValueError: x\nTraceback'
        self.run_pod("a", f"{WRITE}; printf %s '{result}' > {self.message}")
        self.assertEqual(self.message.read_text(), result)
        self.assertEqual((self.record()["attempts"][0]["error"], self.record()["metrics"]), ("ValueError: x", {}))

    def test_hidden_loss_of_an_elastic_peer(self):
        result = 'trainjob-hook/v1 {"kind": "PeerError", "time": 1, "required": true}\nConnection closed by peer'
        self.run_pod("a", f"{WRITE}; printf %s '{result}' > {self.message}")
        self.assertEqual((self.record()["attempts"][0]["error"], self.record()["metrics"]), ("Connection closed by peer", {}))

    def test_metrics_fit_behind_a_tolerated_error(self):
        result = 'trainjob-hook/v1 {"kind": "Exception", "time": 1}\nValueError: x\n' + "y" * 1500
        values = json.dumps({f"a_rather_long_name_{i}": i / 7 for i in range(60)})
        output = self.run_pod("a", f"echo '{values}' > metrics.json; printf %s '{result}' > {self.message}", messageBytes=2400)

        self.assertTrue(self.message.read_text().startswith(result + HEADER))
        self.assertLessEqual(self.message.stat().st_size, 2400)
        warning, metrics = self.reported()
        self.assertTrue(0 < len(metrics) < 60)
        self.assertIn(f'"a_rather_long_name_{len(metrics)}"', warning)
        self.assertIn('"a_rather_long_name_59"', output)
        self.assertEqual(len(self.record()["metrics"]), 60)

    def test_values(self):
        content = '{"loss": NaN, "eval": {"f1": 1e-3, "max": -Infinity}, "model": "gpt", "steps": [1], "done": true, "%s": 1}' % ("n" * 65)
        for run, encoding in enumerate(["utf-8", "utf-8-sig", "utf-16"]):
            self.run_with_file(content.encode(encoding), run=f"run{run}")
            warning, metrics = self.reported()
            self.assertEqual(metrics, {"loss": "NaN", "eval.f1": 0.001, "eval.max": "-Infinity"})
            self.assertRegex(warning, 'omits 1 of .*: "n+"$')

    def test_other_values_cause_no_warning(self):
        self.assertNotIn("Warning", self.run_with_file({"loss": 0.1, "model": "gpt", "losses": [2, 1], "seed": None}))
        self.assertEqual(self.reported(), ("", {"loss": 0.1}))

    def test_numbers_as_text(self):
        for run, content in enumerate([{"loss": "low"}, {"loss": "0.1", "epoch": 1}, {"loss": "tensor(0.1)", "epoch": 1}]):
            self.run_with_file(content, run=f"run{run}")
            self.assertRegex(self.reported()[0], 'omits 1 of .*: "loss"$')

    def test_long_nested_keys(self):
        """Each number would repeat half a megabyte of keys, which exceeds the limit on the launcher's memory."""
        source = self.root.path / "source"
        source.write_text(json.dumps({"loss": 1, "a" * 250_000: {"b" * 250_000: {str(i): 1 for i in range(30_000)}}}))
        self.message.touch()
        launcher = self.root.command("a", f"cp {source} metrics.json", messagePath=str(self.message))
        self.finish(self.spawn(["/bin/sh", "-c", 'ulimit -d 500000; exec "$@"', "sh", *launcher]))
        warning, metrics = self.reported()
        self.assertEqual(metrics, {"loss": 1})
        self.assertIn("omits 30000 of the values", warning)

    def test_record_has_the_last_result_that_the_command_appends(self):
        self.run_pod("a", f"""for loss in 2 1; do printf 'trainjob-metrics/v1\\n{{"loss": %s}}' $loss; done >> {self.message}""")
        self.assertEqual(self.record()["metrics"], {"loss": 1})

    def test_train_loss_after_restart(self):
        first = {"train_loss": 3.9, "train_runtime": 100}
        resumed = {"train_loss_after_restart": 3.9, "train_runtime": 100}
        self.run_with_file(first, env={"TRAINJOB_ATTEMPT": "2"})  # The first attempt has started no pod.
        self.assertEqual(self.reported(), ("", first))
        self.run_with_file(first, env={"TRAINJOB_ATTEMPT": "2"})  # A resume keeps the number.
        self.assertEqual((self.reported(), self.record()["metrics"]), (("", resumed), resumed))
        self.run_with_file(first, run="b")
        self.assertEqual(self.reported(), ("", resumed))
        self.run_with_file(first, run="c", workdir=None, env={"TRAINJOB_ATTEMPT": "2"})
        self.assertEqual(self.reported(), ("", resumed))
        self.run_with_file({"train_loss": 1}, run="d")  # It is not from transformers.
        self.assertEqual(self.reported(), ("", {"train_loss": 1}))

    def test_train_loss_of_an_elastic_run(self):
        self.run_with_file({"train_loss": 0.3, "train_runtime": 10}, elastic=True)
        self.assertEqual(self.reported(), ("", {"train_loss_after_restart": 0.3, "train_runtime": 10}))

    def test_evaluation_of_an_earlier_run(self):
        evaluation = {"eval_loss": 0.5, "eval_runtime": 1.25}
        self.run_with_file(evaluation)
        self.run_with_file({**evaluation, "epoch": 2}, run="b")
        warning, metrics = self.reported()
        self.assertIn("equal those of the earlier run a", warning)
        self.assertEqual((metrics, self.record("b")["metrics"]), ({"epoch": 2}, {"epoch": 2}))

        for run, values in enumerate([{**evaluation, "eval_runtime": 1.5}, {"eval_loss": 0.5}]):  # Training is deterministic.
            self.run_with_file(values, run=f"run{run}")
            self.assertEqual(self.reported(), ("", values))

    def test_500_numbers(self):
        output = self.run_with_file({f"m{i}": i for i in range(500)})
        warning, metrics = self.reported()
        self.assertEqual(list(metrics.values()), list(range(64)))
        self.assertIn("omits 436 of the values", warning)
        self.assertIn(", ".join(f'"m{i}"' for i in range(64, 500)), output)

    def test_malformed_files(self):
        cases = {
            """echo '{"loss": 0.' >""": "not valid JSON",
            "echo '[1]' >": "must hold a JSON object",
            "yes [ | head -n 200000 >": "not valid JSON",
            "truncate -s 1G": "larger than 1 MiB",
            "mkfifo": "not a regular file",
            "mkdir": "directory",
            "true": "does not exist",
        }
        for index, (command, reason) in enumerate(cases.items()):
            with self.subTest(command):
                run = f"run{index}"
                self.assert_ignored(self.run_pod(run, f"{command} {run}.json; true", metricsFile=f"{run}.json"), reason, run)

    def test_default_file_is_optional(self):
        self.assertNotIn("Warning", self.run_pod("a"))
        self.assertEqual(self.message.read_text(), "")

    def test_uploaded_file(self):
        self.root.pack({"metrics.json": json.dumps(METRICS) + "\n"})
        self.assert_ignored(self.run_pod("a"), "this TrainJob did not write it")
        self.run_pod("b", f"sleep 0.1; {WRITE}")  # Training is deterministic.
        self.assertEqual(self.reported(), ("", METRICS))

    def test_file_of_an_earlier_trainjob(self):
        self.run_pod("a", WRITE)
        self.assert_ignored(self.run_pod("b"), "this TrainJob did not write it", "b")
        self.assertEqual(self.record("a")["metrics"], METRICS)

    def test_file_of_an_earlier_attempt(self):
        self.run_pod("a", f"{WRITE}; exit 143", code=143)
        self.run_pod("a", env={"TRAINJOB_ATTEMPT": "2"})
        self.assertEqual(self.reported(), ("", METRICS))

    def start_waiting(self, run, **fields):
        process = self.start(run, f"touch {run}-started; until [ -e end ]; do sleep 0.05; done", **fields)
        self.wait_for_file(f"{run}-started")
        self.wait_for_file(f"trainjob-logs/{run}/run-{run}.json")
        return process

    def test_shared_directory(self):
        waiting = self.start_waiting("a")
        self.assert_ignored(self.run_pod("b", WRITE), "could have written it (a)", "b")
        self.message.write_text("")
        (self.root.dir / "end").touch()
        self.assert_ignored(self.finish(waiting), "could have written it (b)")

    def test_shared_directory_with_separate_files(self):
        self.start_waiting("a", metricsFile="a.json")
        self.run_pod("b", WRITE)
        self.assertEqual(self.reported(), ("", METRICS))

    def test_killed_trainjob_stops_counting(self):
        killed = self.start_waiting("a")
        killed.kill()
        killed.wait()
        os.utime(self.root.dir / "trainjob-logs/a/run-a.json", (0, time.time() - 31))
        self.run_pod("b", WRITE)
        self.assertEqual(self.reported(), ("", METRICS))
        self.assertEqual(list(self.record("a")["attempts"][0]), ["attempt", "startTime"])

    def test_running_trainjob_keeps_counting(self):
        self.start_waiting("a")
        path = self.root.dir / "trainjob-logs/a/run-a.json"
        os.utime(path, (0, 0))
        self.wait_until(lambda: path.stat().st_mtime > 0)

    def test_damaged_records(self):
        for name, content in {"a": "[", "b": "[]", "c": '{"attempts": [1]}', "d": '{"attempts": {}}'}.items():
            (self.root.dir / "trainjob-logs" / name).mkdir(parents=True)
            (self.root.dir / f"trainjob-logs/{name}/run-{name}.json").write_text(content)
        self.run_pod("a", WRITE)
        self.assertEqual((self.reported(), self.record()["metrics"]), (("", METRICS), METRICS))
