# Run by kubectl trainjob run: stores an archive on a claim. transfer.Upload describes the dialog.
from __future__ import annotations

import contextlib
import gzip
import hashlib
import json
import os
import pathlib
import re
import select
import sys
import time
import uuid
import zlib

# A training pod can run this script, and its memory belongs to training.
CHUNK_BYTES = 1 << 20
# A container runtime does not always close the input of a client that is gone.
TIMEOUT_SECONDS = 60
ARCHIVE_SECONDS = 30 * 24 * 60 * 60
# A temporary file that has not grown for this long belongs to a pod that was killed.
TEMPORARY_SECONDS = 60 * 60
ARCHIVE_NAME = re.compile(r"([0-9a-f]{64})\.tar\.gz")


def receive(limit: int) -> bytes:
    """Returns up to limit bytes of the input, and at least one."""
    data = os.read(0, limit) if select.select([0], [], [], TIMEOUT_SECONDS)[0] else b""
    if not data:
        raise EOFError
    return data


def receive_exactly(size: int) -> bytes:
    data = bytearray()
    while len(data) < size:
        data += receive(size - len(data))
    return bytes(data)


def receive_size() -> int:
    return int.from_bytes(receive_exactly(8), "big")


def remove_expired(directory: pathlib.Path, in_use: list[str] | None) -> None:
    """Removes old files. in_use has the digests that TrainJobs name, or is None if they are unknown."""
    if in_use is None:
        return

    for path in directory.iterdir():
        archive = ARCHIVE_NAME.fullmatch(path.name)
        with contextlib.suppress(OSError):  # Another upload can be faster.
            age = time.time() - path.lstat().st_mtime
            if archive and age > ARCHIVE_SECONDS and f"sha256:{archive[1]}" not in in_use:
                path.unlink()
            elif path.name.startswith("tmp-") and age > TEMPORARY_SECONDS:
                path.unlink()


def discard(directory: pathlib.Path, upload_id: str) -> None:
    """Removes what the earlier tries of an upload have left."""
    for path in directory.glob(f"tmp-{upload_id}-*"):
        with contextlib.suppress(OSError):
            path.unlink()


def renew(path: pathlib.Path, digest: str) -> bool:
    """Reports whether an archive exists and is whole. It then counts as uploaded now."""
    content = hashlib.sha256()
    try:
        os.utime(path)
        with gzip.open(path) as file:
            while chunk := file.read(CHUNK_BYTES):
                content.update(chunk)
    except (OSError, EOFError, zlib.error):
        return False
    return digest == f"sha256:{content.hexdigest()}"


def write(path: pathlib.Path, upload_id: str) -> None:
    temporary = path.with_name(f"tmp-{upload_id}-{uuid.uuid4().hex}")
    try:
        # Without O_SYNC, the unwritten pages would count toward the pod's memory.
        with open(os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_SYNC, 0o666), "wb") as file:
            print("send", flush=True)
            size = receive_size()
            for start in range(0, size, CHUNK_BYTES):
                file.write(receive_exactly(min(CHUNK_BYTES, size - start)))
        temporary.replace(path)
    finally:
        with contextlib.suppress(OSError):
            temporary.unlink()


def make_directories(root: pathlib.Path, directory: pathlib.Path) -> None:
    """Creates a directory in which the users who can write to the claim's top directory can add and remove archives."""
    top = root.stat()
    os.umask(~top.st_mode & 0o077)
    current = root
    for name in directory.relative_to(root).parts:
        current /= name
        if current.is_dir():
            continue

        current.mkdir(exist_ok=True)
        with contextlib.suppress(OSError):  # Only root can change the owner, and only a member the group.
            os.chown(current, top.st_uid if os.getuid() == 0 else -1, top.st_gid)


def store(root: pathlib.Path, path: pathlib.Path, upload_id: str) -> None:
    request = json.loads(receive_exactly(receive_size()))
    make_directories(root, path.parent)
    discard(path.parent, upload_id)
    is_stored = renew(path, request["digest"])
    remove_expired(path.parent, request["inUse"])
    if not is_stored:
        write(path, upload_id)


def main(action: str, root: str, name: str, upload_id: str) -> None:
    path = pathlib.Path(root, name)
    if action == "discard":
        discard(path.parent, upload_id)
        return

    with contextlib.suppress(EOFError):
        try:
            store(pathlib.Path(root), path, upload_id)
            print("stored", flush=True)
        except OSError as error:
            directory = os.path.dirname(error.filename or path)
            fix = ". Make that directory writable for this user, or set fsGroup" if isinstance(error, PermissionError) else ""
            print(f"user {os.getuid()} cannot write to {directory}: {error.strerror}{fix}", flush=True)

        while receive(CHUNK_BYTES):  # A container runtime can drop the output that is in transit when a process exits.
            pass


main(*sys.argv[1:])
