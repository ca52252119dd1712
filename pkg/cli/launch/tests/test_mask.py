import random
import sys
import unittest

from pods import SOURCE, PodTest

sys.path.insert(0, str(SOURCE))
from trainjob_launcher import mask

KEY = "4f9c2a7e1b8d3f6a0c5e"


class StreamTest(unittest.TestCase):
    def test_pieces_give_the_same_result_as_the_whole(self):
        credentials = [b"abababcab", b"bcbcbc\nbc"]
        generator = random.Random(1)
        for _ in range(2000):
            text = b" ".join(generator.choice([*credentials, b"abab", b"bcbcbc\n", b"a"]) for _ in range(6))
            stream, output, rest = mask.Stream(credentials), b"", text
            while rest:
                size = generator.randint(1, 12)
                output, rest = output + stream.filter(rest[:size]), rest[size:]
            self.assertEqual(output + stream.filter(b""), mask.replace(text, credentials))

    def test_ordinary_output_is_not_delayed(self):
        self.assertEqual(mask.Stream([KEY.encode()]).filter(b"step 4 of 5: "), b"step 4 of 5: ")


class MaskTest(PodTest):
    def setUp(self):
        super().setUp()
        self.message = self.root.path / "message"
        self.message.touch()

    def start_with(self, value, command, **fields):
        env = {"KEY": value, "PROJECT": "my-long-project"}
        return self.start("a", command, env, credentials=["KEY"], messagePath=str(self.message), **fields)

    def test_output_log_and_message(self):
        script = f"printf ${{KEY:0:7}}; sleep 0.3; echo ${{KEY:7}} $PROJECT; echo bad $KEY >&2; echo error $KEY > {self.message}; exit 2"
        for fields in {"workdir": None}, {}:
            output = self.finish(self.start_with(KEY, script, **fields), 2)
            self.assertEqual(sorted(output.splitlines()[-2:]), ["(masked) my-long-project", "bad (masked)"])
            self.assertEqual(self.message.read_text(), "error (masked)\n")
        self.assertIn("(masked) my-long-project\n", (self.root.dir / "trainjob-logs/a/pod-0-attempt-001.log").read_text())

    def test_message_is_masked_before_a_kill(self):
        self.start_with(KEY, f"echo error $KEY > {self.message}; sleep 3600")
        self.wait_until(lambda: self.message.read_text() == "error (masked)\n")

    def test_spellings(self):
        script = "import json, os; key = os.environ['KEY'].strip().replace('$$', '$'); print(key, repr(key), json.dumps(key))"
        output = self.finish(self.start_with("pa$$s\\w\u00f6rd-1\n", ["python", "-Xutf8", "-c", script], workdir=None))
        self.assertEqual(output, "(masked) '(masked)' \"(masked)\"\n")

    def test_short_value_stays(self):
        self.assertEqual(self.finish(self.start_with("1234567", "echo $KEY", workdir=None)), "1234567\n")

    def test_beginning_at_the_end_is_printed(self):
        self.assertEqual(self.finish(self.start_with(KEY, "sleep 3600 & printf 4f9", workdir=None)), "4f9")

    def test_without_credentials_the_command_has_the_streams(self):
        pod = self.start("a", "test /proc/self/fd/1 -ef /proc/$PPID/fd/1", workdir=None)
        self.assertEqual(self.finish(pod), "")
