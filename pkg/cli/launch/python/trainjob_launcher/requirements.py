"""Decides what the result of installing a requirements file depends on."""

from __future__ import annotations

import hashlib
import json
import os
import re
import site
import sys
from collections.abc import Mapping

NAME = r"[A-Za-z0-9][\w.-]*(?<!\.whl)(?<!\.zip)(?<!\.tar)(?<!\.tgz)(?<!\.gz)(?<!\.bz2)(?<!\.xz)\s*(\[[\w\s,.-]*\])?"
URL = r"(\w+\+)?(https?|ssh|git)://\S+"
# depends_on_upload checks whether a path on the claim is in the working directory.
OUTSIDE_OF_UPLOAD = rf"({URL}|/(?!trainjob/(?!workdir/))\S+)"
MARKERS_AND_HASHES = r"(\s*;.*|(\s+--hash[=\s]\S+)*)"
URL_LINE = rf"((-e|--editable)[=\s]*)?({NAME}\s*@\s*)?{URL}{MARKERS_AND_HASHES}"
# The lines of a requirements file that plainly do not depend on an uploaded file.
INDEPENDENT_LINES = [
    r"",
    rf"{NAME}(\s*[<>=!~(][\w\s<>=!~().,*+]*)?{MARKERS_AND_HASHES}",
    URL_LINE,
    rf"(-i|--index-url|--extra-index-url|-f|--find-links)[=\s]*{OUTSIDE_OF_UPLOAD}",
    r"--(trusted-host|only-binary|no-binary)[=\s]+\S+",
    r"--(no-index|pre|prefer-binary|require-hashes)",
]

# The environment variables of pip, and the common ones of the builds that it starts.
VARIABLE = r"(PIP|CMAKE|DS_BUILD)_\w+|CC|CXX|(C|CXX|CPP|LD)FLAGS|CUDA_HOME|FORCE_CUDA|TORCH_CUDA_ARCH_LIST"
# Those that can name a file.
FILE_VARIABLE = r"PIP_((BUILD_)?CONSTRAINT|REQUIREMENT|EDITABLE|CONFIG_FILE|FIND_LINKS|(EXTRA_)?INDEX_URL)"


def list_lines(text: str) -> list[str]:
    return [re.sub(r"(^|\s)#.*", "", line).strip() for line in re.sub(r"\\\r?\n", " ", text).splitlines()]


def depends_on_upload(text: str, environ: Mapping[str, str] = os.environ) -> bool:
    """Reports whether a requirements file or a variable of pip may refer to another file, such as a local project."""
    paths = [path for name, value in environ.items() if re.fullmatch(FILE_VARIABLE, name) for path in value.split()]
    on_claim = re.findall(r"/trainjob/workdir/\S*", " ".join([*paths, *list_lines(text)]))
    if any(f"{os.path.realpath(path)}/".startswith(f"{os.getcwd()}/") for path in on_claim):
        return True
    if not all(re.fullmatch(OUTSIDE_OF_UPLOAD, path) for path in paths):
        return True
    return not all(any(re.fullmatch(pattern, line) for pattern in INDEPENDENT_LINES) for line in list_lines(text))


def has_url(text: str) -> bool:
    """Reports whether a package is a URL, such as a branch, whose content can differ in the next run."""
    return any(re.fullmatch(URL_LINE, line) for line in list_lines(text))


def list_image_paths() -> list[str]:
    """Returns the directories with the image's packages."""
    return [path for path in sys.path if path in (site.USER_SITE, *site.getsitepackages())]


def list_installed() -> list[str]:
    """Returns the names and versions of the distributions that pip takes for installed."""
    names: list[str] = []
    for path in filter(os.path.isdir, [*list_image_paths(), *os.environ.get("PYTHONPATH", "").split(os.pathsep)]):
        if os.access(path, os.R_OK):
            names += (name for name in os.listdir(path) if name.endswith((".dist-info", ".egg-info", ".egg-link")))
    return sorted(names)


def identify(image: str | None, inputs: bytes) -> str:
    """Returns a name for what the image and the inputs determine. It is a stored format."""
    return hashlib.sha256(f"{image} {sys.version} {os.uname().machine}".encode() + inputs).hexdigest()[:16]


def describe_context(text: str) -> bytes:
    """Returns the inputs beside the requirements file and the image's name. They are part of a stored format."""
    expanded = set(re.findall(r"\$\{([A-Z0-9_]+)\}", text))
    variables = {name: value for name, value in os.environ.items() if name in expanded or re.fullmatch(VARIABLE, name)}
    return json.dumps([sorted(variables.items()), list_image_paths(), list_installed()]).encode()
