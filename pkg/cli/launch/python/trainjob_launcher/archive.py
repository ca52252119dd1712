"""Reads the uploaded code, from the Secret or from the claim."""

from __future__ import annotations

import contextlib
import gzip
import hashlib
import io
import json
import os
import pathlib
import tarfile
import zlib
from typing import NamedTuple

from . import log
from .enter import STATE
from .volume import is_listed

RESERVED = (STATE.name, log.DIRECTORY)
# A Secret has this file instead of code.tar.gz if the archive is on the claim. See launch.StoredArchive.
REFERENCE = "code.json"
MAX_ARCHIVE_BYTES = 512 << 20  # No archive is larger, even with the headers of its files.


class MissingError(Exception):
    """The claim does not have the archive that was uploaded."""


class Entry(NamedTuple):
    """An uploaded path. Only a file has a mode and content, and only a link has a target."""

    name: str
    fingerprint: str
    mode: int = 0
    content: memoryview | None = None
    target: str = ""


def locate(root: str) -> pathlib.Path:
    """Returns the file that identifies the code, which is the archive or a reference to it."""
    reference = pathlib.Path(root, "archive", REFERENCE)
    return reference if reference.exists() else reference.with_name("code.tar.gz")


def load(source: pathlib.Path) -> bytes:
    """Returns the tar archive for a result of locate. One on the claim is read once, so that it cannot be replaced after the check."""
    if source.name != REFERENCE:
        return gzip.decompress(source.read_bytes())

    reference = json.loads(source.read_text())
    path = source.parents[1] / "workdir" / reference["path"]
    if not is_listed(path):
        raise MissingError(f"the claim does not have the uploaded code, {reference['path']}")

    with contextlib.suppress(gzip.BadGzipFile, EOFError, zlib.error), gzip.open(path) as file:
        code = file.read(MAX_ARCHIVE_BYTES)
        if reference["digest"] == f"sha256:{hashlib.sha256(code).hexdigest()}":
            return code
    raise MissingError(f"the uploaded code on the claim, {reference['path']}, has been changed")


def list_entries(code: bytes, volumes: dict[str, str]) -> list[Entry]:
    """Returns each path after that of its directory. A volume becomes a link to itself."""
    omitted = tuple(f"{name}/" for name in (*RESERVED, *volumes))
    entries = []
    for member in tarfile.open(fileobj=io.BytesIO(code), mode="r:"):
        if f"{member.name}/".startswith(omitted):
            continue
        if member.isdir():
            entries.append(Entry(member.name, "directory"))
        elif member.issym():
            entries.append(Entry(member.name, "link to " + member.linkname, target=member.linkname))
        else:
            content = memoryview(code)[member.offset_data : member.offset_data + member.size]
            entries.append(Entry(member.name, hashlib.sha256(content).hexdigest(), member.mode, content))

    links = {entry.name: entry.target for entry in entries if entry.target}
    for name, target in volumes.items():
        if os.path.abspath(name) != target:
            entries.append(Entry(follow_links(name, links), "link to " + target, target=target))
    return entries


def follow_links(name: str, links: dict[str, str]) -> str:
    """Returns the real path of one that is below an uploaded link to another uploaded directory."""
    for link, target in links.items():
        if name.startswith(f"{link}/"):
            real = os.path.normpath(os.path.join(os.path.dirname(link), target, os.path.relpath(name, link)))
            return name if real.startswith(("/", "../")) else real
    return name
