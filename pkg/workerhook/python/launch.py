#!/bin/sh
""":"
# This part is a shell script. It runs only if a program other than Python executes PYTHON_EXEC: either a wrapper that
# torchrun has started, such as numactl, or a script that uses the environment variable for its own purposes.
case $(readlink "/proc/$PPID/exe") in
*/python*) exec "/proc/$PPID/exe" "$0" "$@" ;;
esac
shift
exec "$(command -v python3 || command -v python)" "$@"
":"""

# Starts a torchrun worker with the hook on its PYTHONPATH.
#
# torchrun executes the file in PYTHON_EXEC instead of Python. That file is the single line
# "#!/proc/self/exe DIRECTORY/launch.py", which runs this script with torchrun's own binary, so the image needs no shell.
# Setting PYTHONPATH in the pod instead would replace the value that the image defines.

import os
import sys

THIS_BINARY = "/proc/self/exe"


def find_interpreter():
    """Returns the path that started torchrun's interpreter. Unlike the binary, it identifies a virtual environment."""
    names = ["python3", "python"]
    try:
        with open(f"/proc/{os.getppid()}/cmdline", "rb") as file:
            names.insert(0, os.fsdecode(file.read().split(b"\0")[0]))
    except OSError:
        pass
    for name in names:
        for directory in [os.curdir] if os.sep in name else os.get_exec_path():
            path = os.path.abspath(os.path.join(directory, name))
            if os.path.exists(path) and os.path.samefile(path, THIS_BINARY):
                return path
    return os.path.realpath(THIS_BINARY)


def main():
    paths = [os.path.dirname(__file__), os.environ.get("PYTHONPATH")]
    os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, paths))
    interpreter = find_interpreter()
    os.execv(interpreter, [interpreter, *sys.argv[2:]])  # The first argument is PYTHON_EXEC.


if __name__ == "__main__":
    main()
