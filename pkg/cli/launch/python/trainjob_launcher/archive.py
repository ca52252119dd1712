"""Reads the uploaded code, from the Secret or from the claim."""

from __future__ import annotations

import gzip
import hashlib
import io
import json
import os
import pathlib
import tarfile
import zlib
from typing import IO, NamedTuple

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
    """An uploaded path. Only a file has a mode and a member, and only a link has a target."""

    name: str
    fingerprint: str
    mode: int = 0
    member: tarfile.TarInfo | None = None
    target: str = ""


def locate(root: str) -> pathlib.Path:
    """Returns the file that identifies the code, which is the archive or a reference to it."""
    reference = pathlib.Path(root, "archive", REFERENCE)
    return reference if reference.exists() else reference.with_name("code.tar.gz")


def open_archive(source: pathlib.Path) -> tarfile.TarFile:
    """Opens a result of locate. An archive on the claim is read once, so that it cannot be replaced after the check."""
    if source.name != REFERENCE:
        return tarfile.open(source)

    reference = json.loads(source.read_text())
    path = source.parents[1] / "workdir" / reference["path"]
    if not is_listed(path):
        raise MissingError(f"the claim does not have the uploaded code, {reference['path']}")

    with open(path, "rb") as file:
        compressed = file.read(min(os.fstat(file.fileno()).st_size, MAX_ARCHIVE_BYTES))
    if get_digest(compressed) != reference["digest"]:
        raise MissingError(f"the uploaded code on the claim, {reference['path']}, has been changed")
    return tarfile.open(fileobj=io.BytesIO(compressed))


def get_digest(compressed: bytes) -> str | None:
    """Returns the digest after decompression, as archive.Digest does, or None if that fails."""
    digest = hashlib.sha256()
    try:
        with gzip.open(io.BytesIO(compressed)) as file:
            while chunk := file.read(1 << 20):
                digest.update(chunk)
    except (OSError, EOFError, zlib.error):
        return None
    return f"sha256:{digest.hexdigest()}"


def list_entries(archive: tarfile.TarFile, volumes: dict[str, str]) -> list[Entry]:
    """Returns each path after that of its directory. A volume becomes a link to itself."""
    omitted = tuple(f"{name}/" for name in (*RESERVED, *volumes))
    entries = []
    for member in archive:
        if f"{member.name}/".startswith(omitted):
            continue
        if member.isdir():
            entries.append(Entry(member.name, "directory"))
        elif member.issym():
            entries.append(Entry(member.name, "link to " + member.linkname, target=member.linkname))
        else:
            entries.append(Entry(member.name, hashlib.sha256(read(archive, member)).hexdigest(), member.mode, member))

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


def read(archive: tarfile.TarFile, member: tarfile.TarInfo) -> bytes:
    """Returns the content of a file. It is fast only in the order of the archive, and not safe for concurrent use."""
    content: IO[bytes] | None = archive.extractfile(member)
    return content.read() if content else b""
