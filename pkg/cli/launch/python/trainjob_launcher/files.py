"""Tells the user what has happened to the run's files: what a restart has copied, and what the run has saved in the end."""

from __future__ import annotations

import contextlib
import pathlib
import shlex
import time
from typing import Any

from . import log, result, saved
from .starts import DOUBTFUL, STOPPED, SUCCEEDED, Starts

# How long the exit waits for a listing, for the other pods if this one has found no files, and for the removal of the copies.
LISTING_SECONDS = 3
PEER_SECONDS = 3
REMOVAL_SECONDS = 60
# The plugin knows this line as launch.NothingSaved.
NOTHING_SAVED = b"The run has saved no files."


def describe_copy(settings: dict[str, Any], path: pathlib.Path, copy: dict[str, Any]) -> str:
    """Returns the lines for a result of Starts.join. path is relative to the working directory."""
    text = f"Copied {saved.describe(copy['files'], copy['bytes'])} that the run had saved, in case the script starts over.\n"
    if copy["crowded"]:
        text += f"  The copy omits small files in {copy['crowded']}.\n"

    fetch = format_fetch(settings, path)
    remove = format_command(settings, "exec", settings["name"], "--", "rm", "-r", str(path))
    return (
        f"{text}  To fetch the copy:  {fetch}\n  To remove it:       {remove}\n"
        "  It is removed when the run succeeds. If the script resumes, pass --retries, which skips the copy.\n"
    )


def describe_earlier_copies(starts: Starts, settings: dict[str, Any], latest: pathlib.Path | None) -> str:
    """The log of a later attempt must also lead to the copy that has the best checkpoint."""
    with contextlib.suppress(OSError):
        paths = [path.relative_to(starts.directory) for path in starts.list_copies() if path != latest]
        return "".join(f"To fetch an earlier copy: {format_fetch(settings, path)}\n" for path in paths[-log.MAX_LISTED_NAMES :])
    return ""


def format_fetch(settings: dict[str, Any], path: pathlib.Path) -> str:
    name = settings["name"]
    return format_command(settings, "cp", f"{name}:{path}", f"../{name}-before-start-{path.parent.name}")


def describe_refusal(settings: dict[str, Any], problem: str) -> str:
    """Returns why the command does not start again. The status shows only the first line in full, so the problem comes first."""
    workdir = settings["workdir"]
    directory = shlex.quote(f"{workdir['claim']}:{workdir['dir']}")
    return (
        f"{problem}. Your files are intact. If the script does not resume, fetch them with kubectl trainjob cp before you continue. "
        f"To continue, repeat your run command with --workdir {directory}, and with --retries if the script resumes"
    )


def format_command(settings: dict[str, Any], command: str, *args: str) -> str:
    return shlex.join(["kubectl", "trainjob", command, "-n", settings["namespace"], *args])


def finish(starts: Starts, settings: dict[str, Any], succeeded: bool, is_doubtful: bool) -> str:
    """Records the end of this pod's command, and returns the last lines for the log. It does not wait long for a stalled volume."""
    state = DOUBTFUL if is_doubtful else SUCCEEDED
    if result.call(lambda: starts.record_end(state if succeeded else STOPPED), log.FLUSH_SECONDS):
        return ""
    if not succeeded:
        result.call(lambda: note_nothing_saved(starts, settings), 1)
        return ""

    lines: list[str] = []
    notice = "The copies of the saved files are kept, because the output shows a crash\n"
    if is_doubtful and starts.keeps_files:
        result.call(lambda: lines.extend(notice for _ in starts.list_copies()[:1]), LISTING_SECONDS)
    if result.is_pod_zero():
        result.call(lambda: lines.append(describe_saved(starts, settings, wait=False)), LISTING_SECONDS)
        if lines[-1:] == [""]:
            result.call(lambda: lines.append(describe_saved(starts, settings, wait=True)), PEER_SECONDS + LISTING_SECONDS)
    result.call(starts.remove_copies_if_done, REMOVAL_SECONDS)
    return "".join(lines)


def describe_saved(starts: Starts, settings: dict[str, Any], wait: bool) -> str:
    """Without wait, it returns "" if there are no files while another pod may still write some."""
    deadline = time.monotonic() + PEER_SECONDS * wait
    while not (is_final := starts.have_all_succeeded((SUCCEEDED, DOUBTFUL))) and time.monotonic() < deadline:
        time.sleep(0.1)

    count, size = saved.measure(starts.directory, starts.first_marker)
    place = f"{settings['workdir']['dir']} on claim {settings['workdir']['claim']}"
    if count:
        text = f"The run has saved {saved.describe(count, size)} in {place}"
    elif is_final:
        text = f"The run has saved no files in {place}"
    elif wait:
        text = f"Other pods may still write files in {place}, so it is unknown what the run has saved"
    else:
        return ""

    others = settings.get("otherClaims")
    return text + (f". Not searched: {', '.join(others)}\n" if others else "\n")


def note_nothing_saved(starts: Starts, settings: dict[str, Any]) -> None:
    """Adds a line to the worker hook's report of an error. Any other message would lose its last line, which has the cause."""
    if not result.read_hook_result(result.read_message(settings))[0].keys() >= {"rank", "time"} or settings.get("otherClaims"):
        return
    if next(saved.find(starts.directory, starts.first_marker), None) is None:
        with contextlib.suppress(OSError), open(result.message_path(settings), "r+b") as file:
            file.write(b"\n" * (not file.read().endswith(b"\n")) + NOTHING_SAVED)
