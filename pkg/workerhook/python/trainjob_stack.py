"""Finds the lines that matter in a stack. A stack is a list of Frames, innermost first."""

import collections
import linecache
import os
import re
import sys
import threading
import traceback

Frame = collections.namedtuple("Frame", "path line function")

# The origins of code, by their distance from the user.
USER, PACKAGE, PYTORCH, INTERNAL = range(4)

PACKAGES_PATTERN = r".*/(site|dist)-packages/"


def to_frames(entries):
    """Converts the result of traceback.walk_stack or walk_tb. Unlike Python's frames, a Frame keeps no variables alive."""
    return [Frame(frame.f_code.co_filename, line, frame.f_code.co_name) for frame, line in entries]


def main_frame():
    return sys._current_frames()[threading.main_thread().ident]


def main_stack():
    return to_frames(traceback.walk_stack(main_frame()))


def origin(frame):
    if "-packages/torch/" in frame.path or "/torchinductor_" in frame.path:
        return PYTORCH
    if re.match(PACKAGES_PATTERN, frame.path) or frame.path.endswith((".pyx", ".pxi")):
        return PACKAGE

    # Generated code, the standard library and the hook.
    internal = ("<", os.path.dirname(os.__file__) + os.sep, os.path.dirname(__file__) + os.sep)
    return INTERNAL if frame.path.startswith(internal) else USER


def user_line(stack):
    """Describes the innermost line of the user's code. If all code is installed as packages, it skips only PyTorch."""
    frame = min(stack, key=origin)
    return f"{os.path.basename(frame.path)}:{frame.line} in {frame.function}"


def locate(stack):
    """Describes the user's line, and the innermost line of a package that it calls. The package may be the user's own."""
    callees = stack[: stack.index(min(stack, key=origin))]
    for frame in callees:
        if origin(frame) == PACKAGE:
            return f"{user_line(stack)} > {re.sub(PACKAGES_PATTERN, '', frame.path)}:{frame.line} in {frame.function}"
    return user_line(stack)


def is_communicating(stack):
    """Reports whether the innermost frame is in torch.distributed's own calls, or waits for an asynchronous operation."""
    frame = stack[0]
    return frame.path.endswith("/distributed_c10d.py") or ".wait()" in linecache.getline(frame.path, frame.line or 0)


def format_stack(stack):
    return "".join(traceback.format_list([(*frame, None) for frame in reversed(stack)])).rstrip()
