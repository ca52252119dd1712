"""Compares what the hook reads in generated scripts with what bash does when their torchrun fails."""

import os
import pathlib
import random
import subprocess
import tempfile
import unittest

from test_required import is_tolerated

SCRIPTS = 5000 if os.environ.get("TRAINJOB_LONG") else 300

# These lines surround the one with torchrun. Some only look as if they changed its meaning.
OTHER_LINES = [
    "set -o pipefail",
    "set -uo pipefail",
    "set -o nounset -o 'pipefail'",
    "set +o pipefail",
    "{ set -o pipefail; }",
    "(set -o pipefail; true | true)",
    "set -o pipefail | cat",
    "# set -o pipefail",
    "true # set -o pipefail",
    "echo set -o pipefail",
    'echo "set -o pipefail; torchrun t.py || true"',
    "echo 'torchrun t.py'",
    "# torchrun t.py || true",
    "# Don't use <<EOF",
    "echo '<<EOF' \"<<EOF\"",
    "cat <<EOF\nset -o pipefail\nIt's\ntorchrun t.py\nEOF",
    "cat <<-'EOF' >/dev/null\n\ttorchrun t.py || true\n\tEOF",
    'text="$(cat <<EOF\nset -o pipefail\nEOF\n)"',
    "size=$((1<<20))",
    "cat <<<EOF",
    "false || true",
    "if false; then exit 1; fi",
    "for i in 1 2; do echo $i | cat; done",
    "case a in a|b) true ;; esac",
    "unused() { echo 'a; b' || exit 1; }",
]
COMMANDS = [
    "torchrun t.py",
    "torchrun \\\n  't.py' 2>&1",
    "A='b c' torchrun $FILE >log",
    'env A=b torchrun "${ARGS[@]}"',
    "$TRAIN",
]
# Each of these passes the exit code of its command on, or drops it.
SURROUNDINGS = ["@", "@ | tee log", "@ |& cat | cat", "true | @", "{ @; }", "( @ )", "{ @; echo done; }", "( cd . && @ )", "{ true\n@\n}"]
# The function "handle" runs only after a failure.
TESTS = [
    "@",
    "@ && true",
    "@ || handle",
    "@ || # A comment\n  handle",
    "@ || { handle; true; }",
    "@ || { handle; exit 0; }",
    "@ || { handle; exit 1; }",
    "@ || die",
    "@; false || true",
    "if @; then true; else handle; fi",
    "if @; then true; else handle; exit 1; fi",
    "if ! @; then handle; fi",
    "if ! @\nthen\n  handle\n  exit 2\nfi",
    "if false; then true; elif @; then true; else handle; fi",
    "until @; do handle; break; done",
]
PROLOGUE = """
handle() { echo handled >&3; }
die() { handle; exit 1; }
FILE=t.py; ARGS=(t.py); TRAIN="torchrun t.py"
exec 3>&1 >/dev/null
"""


def generate(generator):
    command = generator.choice(COMMANDS)
    for template in [*generator.choices(SURROUNDINGS, k=generator.randint(0, 2)), generator.choice(TESTS)]:
        command = template.replace("@", command, 1)
    before, after = (generator.choices(OTHER_LINES, k=generator.randint(0, 4)) for _ in range(2))
    return "\n".join([PROLOGUE, *before, command, *after, "true"])


class BashTest(unittest.TestCase):
    def test_generated_scripts(self):
        """A script tolerates a failure if its handler runs, and it then exits with code 0."""
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        torchrun = pathlib.Path(directory.name) / "torchrun"
        torchrun.write_text("#!/bin/sh\necho started >&3\nexit 1\n")
        torchrun.chmod(0o755)
        env = {"PATH": os.pathsep.join([directory.name, os.defpath])}

        seed = int(os.environ.get("TRAINJOB_SEED", 1))
        generator = random.Random(seed)
        outcomes = set()
        for _ in range(SCRIPTS):
            script = generate(generator)
            bash = subprocess.run(["bash", "-c", script], cwd=directory.name, env=env, input="", capture_output=True, text=True)
            self.assertEqual((bash.stdout.count("started"), bash.stderr), (1, ""), script)

            want = "handled" in bash.stdout and bash.returncode == 0
            self.assertEqual(is_tolerated(script, ["/bin/sh", str(torchrun), "t.py"]), want, f"TRAINJOB_SEED={seed}\n{script}")
            outcomes.add(want)
        self.assertEqual(outcomes, {False, True})
