"""Installs a requirements file into a virtual environment in the working directory, which later pods and runs reuse."""

import contextlib
import hashlib
import importlib.util
import os
import pathlib
import re
import shutil
import site
import subprocess
import sys
import uuid
import venv

from .enter import RUNS, STATE, site_packages
from .volume import is_listed, retry, take_turn

ENVIRONMENTS = STATE / "packages"

NAME = r"[A-Za-z0-9][\w.-]*(?<!\.whl)(?<!\.zip)(?<!\.tar)(?<!\.tgz)(?<!\.gz)(?<!\.bz2)(?<!\.xz)\s*(\[[\w\s,.-]*\])?"
URL = r"(\w+\+)?(https?|ssh|git)://\S+"
MARKERS_AND_HASHES = r"(\s*;.*|(\s+--hash[=\s]\S+)*)"
# The lines of a requirements file that plainly do not depend on an uploaded file.
INDEPENDENT_LINES = [
    r"",
    rf"{NAME}(\s*[<>=!~(][\w\s<>=!~().,*+]*)?{MARKERS_AND_HASHES}",
    rf"((-e|--editable)[=\s]*)?({NAME}\s*@\s*)?{URL}{MARKERS_AND_HASHES}",
    rf"(-i|--index-url|--extra-index-url|-f|--find-links)[=\s]*({URL}|/(?!trainjob/)\S+)",
    r"--(trusted-host|only-binary|no-binary)[=\s]+\S+",
    r"--(no-index|pre|prefer-binary|require-hashes)",
]


def depends_on_upload(requirements):
    """Reports whether the text of a requirements file may refer to another file, such as a local project."""
    lines = [re.sub(r"(^|\s)#.*", "", line).strip() for line in re.sub(r"\\\r?\n", " ", requirements).splitlines()]
    return not all(any(re.fullmatch(pattern, line) for pattern in INDEPENDENT_LINES) for line in lines)


def provide(requirements, image, archive, run):
    """Returns the absolute path of an environment with the requirements, and records it as that of the run.

    If there is none, the pods install one each, and the first that is complete is kept.
    """
    inputs = retry(pathlib.Path(requirements).read_bytes)
    is_local = depends_on_upload(inputs.decode("utf-8-sig", errors="replace"))
    if is_local:
        inputs += archive.read_bytes()
    complete = ENVIRONMENTS / hashlib.sha256(f"{image} {sys.version} {os.uname().machine}".encode() + inputs).hexdigest()[:16]

    if not retry(complete.exists):
        retry(lambda: ENVIRONMENTS.mkdir(exist_ok=True))
        # pip builds a local project in its directory, where the builds of two pods would destroy each other's files.
        turn = take_turn(complete.with_name(f"{complete.name}-turn"), lambda: is_listed(complete), "install the requirements")
        with turn if is_local else contextlib.nullcontext():
            if not is_listed(complete):
                create(requirements, complete)
        if not complete.exists():
            sys.exit(f"Error: pip failed to install {requirements}")

    with contextlib.suppress(OSError):  # Only exec needs the link, so a full volume must not prevent a restart.
        link(RUNS / run / "packages", os.path.relpath(complete, RUNS / run))
    return complete.resolve()


def create(requirements, complete):
    """Installs into a private directory, and links complete to it unless pip fails or another pod was faster."""
    private = complete.with_name(f"{complete.name}-{uuid.uuid4().hex[:8]}").absolute()
    if install(requirements, private):
        retry(lambda: link(complete, private.name))
    if complete.resolve() != private:
        shutil.rmtree(private, ignore_errors=True)


def link(path, target):
    """Creates a link, unless another pod has."""
    with contextlib.suppress(FileExistsError):
        path.symlink_to(target)


def install(requirements, directory):
    """Installs into a virtual environment that also sees the image's packages, and reports whether that succeeded."""
    venv.create(directory, symlinks=True, with_pip=not importlib.util.find_spec("pip"))
    inherited = [path for path in sys.path if path in (site.USER_SITE, *site.getsitepackages())]
    with open(f"{site_packages(directory)}/image.pth", "w") as file:
        file.writelines(f"import site; site.addsitedir({path!r})\n" for path in inherited)

    pip = [f"{directory}/bin/python", "-m", "pip", "install", "--no-user", "--no-cache-dir", "--disable-pip-version-check"]
    return subprocess.call([*pip, "-r", requirements], env={**os.environ, "TMPDIR": str(directory)}) == 0
