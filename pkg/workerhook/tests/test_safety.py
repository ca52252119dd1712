import os
import re
import subprocess
import sys

from cluster import SOURCE, TrainingTestCase, install_hook, on_demand

ABORT_AT_EXIT = re.compile(r"last line\nterminate called without an active exception\n.*SIGABRT", re.DOTALL)

# Breaks one API that the hook uses in each process. Rank 0 then pauses for long enough to cause a diagnosis.
BREAK_API = """
    import pickle, types

    def broken(*args, **kwargs):
        if MODE == "raising":
            raise RuntimeError("broken")
        return pickle.dumps({"pg_status": {"0": None}, "entries": 7}) if kwargs.get("includeCollectives") is not None else 7

    def replace(owner, name):
        delattr(owner, name) if MODE == "missing" else setattr(owner, name, broken)

    def break_entries():
        dump = torch._C._distributed_c10d._dump_fr_trace
        torch._C._distributed_c10d._dump_fr_trace = lambda **kwargs: (broken if kwargs["includeCollectives"] else dump)(**kwargs)

    def break_store(name):
        def create(*args, real=dist.PrefixStore):
            store = real(*args)
            methods = {method: getattr(store, method) for method in ("add", "check", "get", "set", "append", "compare_set", "delete_key")}
            copy = types.SimpleNamespace(**methods)
            replace(copy, name)
            return copy
        dist.PrefixStore = create

    c10d = torch._C._distributed_c10d
    eval(APIS[rank])
    if rank == 0:
        time.sleep(20)
    dist.all_reduce(tensor)
    assert tensor[0] == len(APIS) ** 2
"""

API_GROUPS = {
    "recorder": [
        "replace(dist, 'is_initialized')",
        "replace(c10d, '_dump_fr_trace') if hasattr(c10d, '_dump_fr_trace') else None",
        "break_entries() if hasattr(c10d, '_dump_fr_trace') else None",
        "replace(dist, 'distributed_c10d')",
    ],
    "connection": [
        "replace(dist, 'TCPStore')",
        "replace(dist, 'PrefixStore')",
        "replace(dist.ProcessGroup, '_get_backend')",
        "break_store('check')",
    ],
    **{method: [f"break_store('{method}')"] * 2 for method in ("add", "get", "set", "append", "compare_set", "delete_key")},
}


class BrokenPyTorchTest(TrainingTestCase):
    pass


def add_broken_api_test(group, mode):
    def test(self):
        apis = API_GROUPS[group]
        self.start(f"\n    MODE, APIS = {mode!r}, {apis!r}" + BREAK_API, pods=1, processes=len(apis), deadline=30)
        self.expect_success()
        self.assertNotIn("Traceback", self.pods[0].log)
        for part in "hang detection", "hang diagnosis", "the progress counter":
            self.assertLessEqual(self.pods[0].log.count(f"{part} is off: "), len(apis), self.logs())

    in_ci = group == "recorder" and mode == "nonsense"
    setattr(BrokenPyTorchTest, f"test_{group}_{mode}", test if in_ci else on_demand(test))


for group_name in API_GROUPS:
    for mode_name in "missing", "raising", "nonsense":
        add_broken_api_test(group_name, mode_name)


class EnvironmentTest(TrainingTestCase):
    def test_image_with_its_own_python_setup(self):
        """The worker has the same interpreter, paths and arguments as without the hook."""
        custom, venv = self.directory / "custom", self.directory / "venv"
        custom.mkdir()
        (custom / "sitecustomize.py").write_text("MARK = 'from the image'")
        subprocess.run([sys.executable, "-m", "venv", "--system-site-packages", "--without-pip", venv], check=True)
        self.start(
            """
            import os, sys, threading, sitecustomize
            threads = len(threading.enumerate())
            print("state", sitecustomize.MARK, sys.executable, sys.prefix, sys.path, sys.argv, sys.flags, os.environ["PYTHONPATH"], threads)
            print("loaded", "trainjob_hook" in sys.modules, "torch" in sys.modules)
            """,
            pods=1,
            processes=1,
            prologue="",
            env={"PYTHONPATH": f"{custom}:relative"},
            command=["sh", "-ec", f'run="{venv}/bin/python -m torch.distributed.run $0"; $run; unset PYTHON_EXEC; $run'],
        )
        self.expect_success()
        lines = [line for line in self.pods[0].log.splitlines() if line.startswith(("state", "loaded"))]
        self.assertEqual(lines[1::2], ["loaded True False", "loaded False False"])
        self.assertEqual(lines[0], lines[2])
        self.assertIn(f"from the image {venv}/bin/python", lines[0])

    def test_flight_recorder_is_turned_on(self):
        """The variables follow FlightRecorder.hpp of PyTorch 2.9.1 and 2.13.0. With 2.9.1, test_hangs shows their effect."""
        package = self.directory / "packages/torch"
        package.mkdir(parents=True)
        (package / "__init__.py").touch()
        script = "import os, trainjob_torch; trainjob_torch.enable_flight_recorder(); os.system('env | grep ^TORCH')"
        for version, env, want in [
            ("2.4.1", {}, ""),
            ("2.6.0a0+ecf3bae", {}, "TORCH_NCCL_TRACE_BUFFER_SIZE=2000"),
            ("2.9.1+cu128", {}, "TORCH_FR_BUFFER_SIZE=2000"),
            ("2.10.0", {}, "TORCH_FR_BUFFER_SIZE=2000"),
            ("2.10.0", {"TORCH_NCCL_TRACE_BUFFER_SIZE": "0"}, "TORCH_NCCL_TRACE_BUFFER_SIZE=0"),
            ("2.13.0", {}, ""),
        ]:
            with self.subTest(version=version, env=env):
                (package / "version.py").write_text(f"__version__ = '{version}'")
                env = {"PYTHONPATH": str(package.parent), **env}
                output = subprocess.check_output([sys.executable, "-B", "-c", script], cwd=SOURCE, env=env, text=True)
                self.assertEqual(output.strip(), want)

    def test_unusual_environment_variable(self):
        self.start_worker("import os\nassert os.environ['app.mode'] == 'a=b'", env={"app.mode": "a=b"})
        self.expect_success()

    def test_missing_termination_log(self):
        self.start("", pods=1, prologue="", env={"TRAINJOB_TERMINATION_LOG": "/nonexistent"})
        self.expect_success()
        self.assertEqual(self.pods[0].log.count("trainjob-hook: the termination message is off"), 2)

    @on_demand
    def test_script_that_blocks_a_signal(self):
        script = """
            import os, signal, time
            assert not signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
            os.kill(os.getpid(), signal.SIGTERM)
            time.sleep(1)
            signal.sigwait([signal.SIGTERM])
            """
        self.start(script, pods=1, prologue="")
        self.expect_success()

    def test_script_that_does_not_destroy_its_process_group(self):
        """PyTorch can abort such a script after its last line. See docs/reference/worker-hook.md#healthy-training-fails."""
        self.start("print('last line')", processes=1, epilogue="")
        for pod, exit_code in zip(self.pods, self.exit_codes()):
            self.assertIsNone(pod.result, self.logs())
            if exit_code != 0:
                self.assertRegex(pod.log, ABORT_AT_EXIT)

    @on_demand
    def test_exit_waits_for_a_thread_that_is_in_pytorch(self):
        """Such a thread would abort the process with the same message as PyTorch's own threads."""
        script = """
            import os, threading, time, torch.distributed as dist
            called = threading.Event()
            def is_initialized():
                called.set()
                time.sleep(3)
                os.write(1, b"returned\\n")
                return False
            dist.is_initialized = is_initialized
            called.wait()
            """
        self.start(script, pods=1, prologue="")
        self.expect_success()
        self.assertGreaterEqual(self.pods[0].log.count("returned"), 2, self.logs())

    def test_script_that_reuses_the_file_descriptor(self):
        script = "import os\nos.closerange(3, 100)\nfile = open('data', 'w')\nraise ValueError()"
        self.start_worker(script)
        self.expect_failure()
        self.assertEqual((self.directory / "data").read_text(), "")

    def expect_advice_on_python_exec(self, launch):
        command = ["sh", "-c", "PYTHON_EXEC=${PYTHON_EXEC:-.venv/bin/python}; " + launch + ' "$0"; exit $?']
        self.start("import only_in_venv", pods=1, processes=1, prologue="", command=command)
        self.expect_failure()
        message = self.pods[0].termination_log.read_text() or self.pods[0].log[-2048:]  # As the kubelet does.
        self.assertRegex(message, "PYTHON_EXEC.*TRAINJOB_WORKER_HOOK=Disabled")

    def test_launch_script_that_runs_python_exec(self):
        self.expect_advice_on_python_exec("$PYTHON_EXEC")

    @on_demand
    def test_launch_script_that_runs_torchrun_with_python_exec(self):
        self.expect_advice_on_python_exec("$PYTHON_EXEC -m torch.distributed.run")

    def test_other_callers_of_python_exec(self):
        env = {"PYTHON_EXEC": install_hook(self.directory, self.interpreter), "PATH": f"{os.path.dirname(sys.executable)}:{os.defpath}"}
        arguments = ["-c", "import sys; print(sys.argv[1:])", "a b"]
        for command in (
            ["sh", "-c", 'sh -c \'"$PYTHON_EXEC" "$@"; :\' - "$@"; :', "-"],
            ["env", env["PYTHON_EXEC"]],  # torchrun inserts numactl like this.
            [env["PYTHON_EXEC"]],
        ):
            with self.subTest(command[0]):
                run = subprocess.run([*command, *arguments], env=env, capture_output=True, text=True)
                self.assertEqual((run.returncode, run.stdout), (0, "['a b']\n"), run.stderr)


class WithoutShellTest(TrainingTestCase):
    interpreter = "/proc/self/exe"

    test_image_with_its_own_python_setup = EnvironmentTest.test_image_with_its_own_python_setup
    test_other_callers_of_python_exec = EnvironmentTest.test_other_callers_of_python_exec
