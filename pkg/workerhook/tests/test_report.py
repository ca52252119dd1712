import http.server
import json
import ssl
import threading
import unittest

from cluster import TrainingTestCase, has_gloo_flight_recorder, on_demand

# Rank 3 waits for a file. The short collective timeout of an unused group shortens the diagnosis delay.
SCRIPT = """
    dist.new_group(timeout=datetime.timedelta(seconds=30))
    while rank == 3 and not os.path.exists("continue"):
        time.sleep(0.1)
    dist.all_reduce(tensor)
    while not os.path.exists("finish"):
        time.sleep(0.1)
"""


@unittest.skipUnless(has_gloo_flight_recorder(), "this version of PyTorch has no flight recorder for Gloo")
class ReportTest(TrainingTestCase):
    def start_with_server(self, port):
        token = self.directory / "token"
        token.write_text("secret\n")
        env = {
            "KUBEFLOW_TRAINER_SERVER_URL": f"http://127.0.0.1:{port}/status",
            "KUBEFLOW_TRAINER_SERVER_TOKEN": str(token),
            "KUBEFLOW_TRAINER_SERVER_CA_CERT": ssl.get_default_verify_paths().cafile,
            "TRAINJOB_ATTEMPT": "2",
            "http_proxy": "http://127.0.0.1:1",
        }
        self.start(SCRIPT, env=env)

    def test_one_process_reports_and_withdraws(self):
        hangs = []

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                hangs.append(json.loads(self.rfile.read(int(self.headers["Content-Length"])))["hang"])
                self.send_response(200)
                self.end_headers()

        server = http.server.HTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        self.start_with_server(server.server_port)

        self.wait_for("a report", lambda: hangs)
        (self.directory / "continue").touch()
        self.wait_for("its withdrawal", lambda: not hangs[-1]["message"])
        (self.directory / "finish").touch()
        self.expect_success()

        self.assertIn("rank 3 has not joined all_reduce", hangs[0]["message"])
        self.assertEqual(hangs[0]["attempt"], 2)
        rounds = sum(pod.log.count("s in one collective") for pod in self.pods)
        self.assertLessEqual(len(hangs), rounds + 1, hangs)

    @on_demand
    def test_unreachable_server(self):
        self.start_with_server(self.reserve_port())
        self.wait_for("an error", lambda: "progress server is off" in self.logs())
        (self.directory / "continue").touch()
        (self.directory / "finish").touch()
        self.expect_success()
        self.assertEqual(self.logs().count("progress server is off"), 1, self.logs())
