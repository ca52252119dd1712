import json
import subprocess
import sys

from cluster import TrainingTestCase


class SamplerTest(TrainingTestCase):
    def sample(self):
        """Returns the workers of this test by rank. Unlike a container, the machine can have others."""
        client = """if True:
            import sys, trainjob_sampler as sampler
            names = [name for name in sampler.find_sockets() if name.split("/")[-1] in sys.argv[2:]]
            sampler.find_sockets = lambda: names
            del sys.argv[2:]
            sampler.main()"""
        pids = [path.suffix[1:] for path in self.directory.glob("pid.*")]
        output = subprocess.check_output([sys.executable, "-B", "-S", "-c", client, "0.2", *pids], cwd=self.directory / "hook")
        return {worker["rank"]: worker for worker in json.loads(output)}

    def test_sleeping_stopped_and_blocked_workers(self):
        script = """
            import ctypes, os, signal
            open(f"pid.{os.getpid()}", "w").close()
            if os.environ["RANK"] == "1":
                os.kill(os.getpid(), signal.SIGSTOP)
            if os.environ["RANK"] == "2":
                ctypes.PyDLL(None).sleep(3600)
            ctypes.CDLL(None).sleep(3600)
            print("interrupted")
            """
        self.start(script, pods=1, processes=3, prologue="")
        want = {
            0: self.line_of("CDLL") + " in <module>",
            1: "the process is stopped",
            2: "the process probably holds the GIL in native code",
        }

        def summarize():
            return {rank: worker.get("problem") or worker["samples"][0]["location"] for rank, worker in self.sample().items()}

        self.wait_for(want, lambda: summarize() == want)
        self.assertNotIn("interrupted", self.pods[0].log)
