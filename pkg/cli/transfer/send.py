# Run by kubectl trainjob cp: writes a file or a directory to standard output as a tar archive.
import contextlib
import glob
import hashlib
import json
import os
import pathlib
import select
import stat
import sys
import tarfile
import threading

CHUNK_BYTES = 1 << 20
TIMEOUT_SECONDS = 60
MAX_UPLOAD_BYTES = 256 << 20  # No uploaded file is larger.

write = sys.stdout.buffer.write


def exit_with_client():
    """Ends the process when the client's heartbeats stop. A container runtime then neither reads nor closes standard output."""
    while select.select([0], [], [], TIMEOUT_SECONDS)[0] and os.read(0, 1024):
        pass
    os._exit(0)


def send_message(kind, value):
    write(tarfile.TarInfo.create_pax_global_header({f"TRAINJOB.{kind}": str(value)}))
    sys.stdout.buffer.flush()


def send_header(name, kind, **fields):
    header = tarfile.TarInfo(name)
    header.type = kind
    for field, value in fields.items():
        setattr(header, field, value)
    write(header.tobuf(tarfile.PAX_FORMAT))


def read_chunks(file, size):
    """Yields exactly size bytes. If the file has become shorter, the rest is zeros."""
    file.seek(0)
    while size:
        chunk = file.read(min(size, CHUNK_BYTES)) or bytes(min(size, CHUNK_BYTES))
        size -= len(chunk)
        yield chunk


def send_file(file, name, records):
    before = os.fstat(file.fileno())
    send_header(name, tarfile.REGTYPE, size=before.st_size, mode=stat.S_IMODE(before.st_mode), pax_headers=records)
    sent = hashlib.sha256()
    for chunk in read_chunks(file, before.st_size):
        sent.update(chunk)
        write(chunk)
    write(bytes(-before.st_size % tarfile.BLOCKSIZE))

    after = os.fstat(file.fileno())
    if (after.st_size, after.st_mtime_ns) == (before.st_size, before.st_mtime_ns):
        send_message("sha256", sent.hexdigest())
        return

    # The start of a log is useful. A mixture of two checkpoints is not.
    current = hashlib.sha256()
    for chunk in read_chunks(file, before.st_size):
        current.update(chunk)
    if after.st_size < before.st_size or current.digest() != sent.digest():
        send_message("failed", f"{file.name} changed while it was copied")
    else:
        send_message("sha256", sent.hexdigest())
        send_message("warning", f"{file.name} is still being written, so the copy can lack its end")


def is_git(name):
    return os.path.basename(name).lower() == ".git"


def walk(path, name, info, on_error):
    """Yields the path, the name in the archive and the status of path and of everything below it."""
    yield path, name, info
    try:
        children = sorted(os.listdir(path)) if stat.S_ISDIR(info.st_mode) and not is_git(name) else []
    except OSError as error:
        on_error(error)
        return

    for child in children:
        child_path = os.path.join(path, child)
        try:
            if child not in (".trainjob", "__pycache__"):
                yield from walk(child_path, os.path.normpath(os.path.join(name, child)), os.lstat(child_path), on_error)
        except OSError as error:
            on_error(error)


def add_uploads(uploads, directory):
    """Adds the fingerprints of what the launcher has unpacked in a directory, by path."""
    for plan in glob.glob(f"{glob.escape(str(directory))}/.trainjob/code/*/plan.json"):
        with contextlib.suppress(OSError, ValueError, KeyError), open(plan, "rb") as file:
            for name, content in json.load(file)["upload"].items():
                uploads.setdefault(directory / name, set()).add(content)


def fingerprint(path, info):
    """Identifies the content of a path as the launcher does. Returns None for a path that cannot be an upload."""
    with contextlib.suppress(OSError):
        if stat.S_ISDIR(info.st_mode):
            return "directory"
        if stat.S_ISLNK(info.st_mode) and not os.path.isabs(os.readlink(path)):  # A link to a volume deserves its warning.
            return "link to " + os.readlink(path)
        if stat.S_ISREG(info.st_mode) and info.st_size <= MAX_UPLOAD_BYTES:
            digest = hashlib.sha256()
            with open(path, "rb", buffering=0) as file:
                for chunk in read_chunks(file, info.st_size):
                    digest.update(chunk)
            return digest.hexdigest()
    return None


def walk_results(source, top, on_error, on_omitted):
    """Is like walk, but omits the unchanged uploads below source. The user may have edited the originals since.

    It also yields whether each path was uploaded.
    """
    root = pathlib.Path(os.path.realpath(source))
    uploads = {}  # The source can be inside the directory of a run, or contain several.
    for directory in root.parents:
        add_uploads(uploads, directory)

    parents = []  # An uploaded directory is sent only if it contains a result.
    for path, name, info in walk(source, ".", top, on_error):
        parents = [parent for parent in parents if name.startswith(parent[1] + "/")]
        if stat.S_ISDIR(info.st_mode):
            add_uploads(uploads, root / name)

        uploaded = uploads.pop(root / name, None)
        if name == "." or not uploaded or fingerprint(path, info) not in uploaded:
            yield from parents
            yield path, name, info, bool(uploaded)
            parents = []
        elif stat.S_ISDIR(info.st_mode):
            parents.append((path, name, info, False))
        else:
            on_omitted(name)


def read_link(path, source):
    """Returns the target of a link. An absolute target within source becomes relative, so that it works in the copy."""
    link = os.readlink(path)
    if not os.path.isabs(link):
        return link
    top, target = os.path.realpath(source), os.path.realpath(link)
    if os.path.commonpath([top, target]) != top:
        return link
    return os.path.relpath(target, os.path.realpath(os.path.dirname(path)))


def report(error):
    if not isinstance(error, FileNotFoundError):  # A running program deletes its old checkpoints.
        send_message("failed", describe(error))


def describe(error):
    return f"user {os.getuid()} cannot read {error.filename}: {error.strerror}"


def describe_missing(path):
    parent = os.path.dirname(os.path.normpath(path))
    while parent and not os.path.isdir(parent):
        parent = os.path.dirname(parent)
    names = sorted(name for name in os.listdir(parent or ".") if not name.startswith("."))
    names.sort(key=lambda name: not name.startswith(os.path.basename(path)))  # The directory of a run can have a suffix.
    listing = ", ".join(names[:20]) + (", ..." if len(names) > 20 else "")
    return f"{path} not found: {os.path.abspath(parent)} contains {listing or 'no files'}"


def withhold(path: str, info: os.stat_result, periods: list) -> bool:
    """Reports whether another TrainJob can have written a path, and tells the client. The path of a log names its TrainJob."""
    writers = {period["name"] for period in periods if period["start"] <= info.st_mtime <= period["end"]}
    if not writers or os.path.relpath(path).split("/")[0] == "trainjob-logs":
        return False
    for writer in sorted(writers):
        send_message("withheld", f"{writer}/{os.path.normpath(path)}")
    return True


def send(directory, source, encoded_periods):
    periods = json.loads(encoded_periods) or []
    try:
        os.chdir(directory)
        top = os.stat(source)
    except OSError as error:
        send_message("error", describe_missing(error.filename) if isinstance(error, FileNotFoundError) else describe(error))
        return

    results = walk_results(source, top, lambda _: None, lambda _: None)
    send_message("total", sum(info.st_size for _, _, info, _ in results if stat.S_ISREG(info.st_mode)))

    omitted = []
    for path, name, info, is_upload in walk_results(source, top, report, omitted.append):
        records = {"TRAINJOB.uploaded": "true"} if is_upload else {}
        try:
            if is_git(name):
                send_message("warning", f"{path} was skipped, because it can make git run commands")
            elif stat.S_ISDIR(info.st_mode):
                send_header(name, tarfile.DIRTYPE)
            elif stat.S_ISLNK(info.st_mode):
                if not withhold(path, info, periods):
                    send_header(name, tarfile.SYMTYPE, linkname=read_link(path, source), pax_headers=records)
            elif stat.S_ISREG(info.st_mode):
                with open(path, "rb", buffering=0) as file:
                    if not withhold(path, os.fstat(file.fileno()), periods):
                        send_file(file, name, records)
            else:
                send_message("failed" if name == "." else "warning", f"{path} is not a regular file, and was skipped")
        except (FileNotFoundError, PermissionError) as error:
            report(error)
    send_message("omitted", len(omitted))
    send_message("end", "true")


watcher = threading.Thread(target=exit_with_client, daemon=True)
watcher.start()
send(*sys.argv[1:])
watcher.join()  # A container runtime can drop the output that is in transit when a process exits.
