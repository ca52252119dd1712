# Added by kubectl trainjob run: unpacks the code, installs its requirements and then becomes the command.
import contextlib
import hashlib
import json
import os
import pathlib
import pwd
import re
import shutil
import signal
import site
import stat
import subprocess
import sys
import tarfile
import uuid

STATE = pathlib.Path(".trainjob")
MAX_FILE_BYTES = 256 << 20  # No archive has a larger file.


def fingerprint(path):
    """Identifies the content of a path. Returns None if it does not exist."""
    try:
        info = os.lstat(path)
        if stat.S_ISDIR(info.st_mode):
            return "directory"
        if stat.S_ISLNK(info.st_mode):
            return "link to " + os.readlink(path)
        if stat.S_ISREG(info.st_mode) and info.st_size <= MAX_FILE_BYTES:
            return hashlib.sha256(pathlib.Path(path).read_bytes()).hexdigest()
    except (FileNotFoundError, NotADirectoryError):
        return None
    except PermissionError:
        pass
    return "other"


def read_archive(archive, volumes):
    """Yields the name, fingerprint, mode and content of each path, after its directory. A volume becomes a link to itself."""
    for member in archive:
        if f"{member.name}/".startswith(tuple(f"{name}/" for name in (STATE, *volumes))):
            continue
        if member.isdir():
            yield member.name, "directory", 0, None
        elif member.issym():
            yield member.name, "link to " + member.linkname, 0, member.linkname
        else:
            content = archive.extractfile(member).read()
            yield member.name, hashlib.sha256(content).hexdigest(), member.mode, content

    for name, target in volumes.items():
        if os.path.abspath(name) != target:
            yield name, "link to " + target, 0, target


def stage(entries, directory, durable):
    """Writes a plan and the files that it needs to a private directory.

    The plan replaces or removes only what an earlier plan has placed and nothing has changed since.
    """
    placed = {(name, new) for file in STATE.glob("code/*/plan.json") for name, _, new in json.loads(file.read_text())["place"]}
    stale = {name for name, _ in placed}
    plan = {"remove": [], "place": []}
    created = set()
    kept = set()
    (directory / "pending").mkdir(parents=True)

    for name, new, mode, content in entries:
        parents = {str(parent) for parent in pathlib.PurePath(name).parents}
        if parents & kept:
            continue

        old = None if parents & created else fingerprint(name)
        is_ours = (name, old) in placed
        if old == new and not (is_ours and mode and (os.stat(name).st_mode ^ mode) & stat.S_IXUSR):
            stale.discard(name)
        elif old and not is_ours:
            kept.add(name)
        elif new == "directory":
            created.add(name)
        else:
            write(directory / "pending" / str(len(plan["place"])), mode, content, durable)
            plan["place"].append((name, old, new))
            stale.discard(name)

    for name in sorted(stale):
        parent = os.path.dirname(os.path.abspath(name))
        if os.path.realpath(parent) == parent and (name, fingerprint(name)) in placed:
            plan["remove"].append((name, fingerprint(name)))

    plan.update(directories=sorted(created), keep=sorted(kept))
    write(directory / "plan.json", 0o644, json.dumps(plan).encode(), durable)


def write(path, mode, content, durable):
    """Creates a file, or a link if mode is zero."""
    if not mode:
        os.symlink(content, path)
        return

    with open(os.open(path, os.O_WRONLY | os.O_CREAT, mode | 0o666), "wb") as file:
        file.write(content)
        if durable:
            file.flush()
            os.fsync(file.fileno())


def apply(plan, pending):
    """Carries out the steps that no other pod has done yet. Each one moves a file into or out of pending."""

    def move(name, expected, source, target):
        try:
            if fingerprint(name) == expected:
                os.rename(source, target)
        except OSError:
            if pending.exists() and os.path.lexists(source) and fingerprint(name) == expected:
                raise

    for index, (name, old) in enumerate(plan["remove"]):
        move(name, old, name, pending / f"removed-{index}")
    for name in plan["directories"]:
        if pending.exists():
            os.makedirs(name, exist_ok=True)
    for index, (name, old, _) in enumerate(plan["place"]):
        if pending.exists():
            os.makedirs(os.path.dirname(name) or ".", exist_ok=True)
            move(name, old, pending / str(index), name)


def unpack(entries, run, durable):
    """Unpacks once per run. Any number of pods can do this at the same time, and be killed at any point.

    The first pod to rename its private directory decides the plan, and all pods carry it out. A pod renames pending before
    it starts the program. From then on, every step of a slower pod fails, so it cannot replace a file of the program.
    """
    shared = STATE / "code" / run
    scratch = STATE / "tmp" / run
    if not shared.exists():
        private = scratch / uuid.uuid4().hex
        try:
            stage(entries, private, durable)
            shared.parent.mkdir(exist_ok=True)
            private.rename(shared)
        except OSError:
            if not shared.exists():
                raise

    plan = json.loads((shared / "plan.json").read_text())
    if (shared / "pending").exists():
        apply(plan, shared / "pending")
        with contextlib.suppress(FileNotFoundError):
            (shared / "pending").rename(shared / "done")

    for directory in scratch, shared / "done":
        shutil.rmtree(directory, ignore_errors=True)
    for directory in {os.path.dirname(name) or "." for name, _, _ in plan["place"]}:
        with contextlib.suppress(OSError):
            os.listdir(directory)  # An NFS client then forgets that the files were missing.

    report("Not replaced, because a program has written or changed them", plan["keep"])
    report("Removed, because they are no longer uploaded", [name for name, _ in plan["remove"] if name not in plan["directories"]])


def report(text, names):
    if names:
        more = f" and {len(names) - 20} more" if len(names) > 20 else ""
        print(f"{text}: {', '.join(names[:20])}{more}", file=sys.stderr, flush=True)


def install(requirements, directory):
    """Installs into a virtual environment that also sees the image's packages, and reports whether that succeeded."""
    import importlib.util
    import venv

    venv.create(directory, symlinks=True, with_pip=not importlib.util.find_spec("pip"))
    inherited = [path for path in sys.path if path in (site.USER_SITE, *site.getsitepackages())]
    with open(f"{site_packages(directory)}/image.pth", "w") as file:
        file.writelines(f"import site; site.addsitedir({path!r})\n" for path in inherited)

    pip = [f"{directory}/bin/python", "-m", "pip", "install", "--no-user", "--no-cache-dir", "--disable-pip-version-check"]
    return subprocess.call([*pip, "-r", requirements], env={**os.environ, "TMPDIR": str(directory)}) == 0


def site_packages(directory):
    return f"{directory}/lib/python{sys.version_info.major}.{sys.version_info.minor}/site-packages"


def activate(requirements, image, archive):
    """Selects an environment with the requirements, and returns its interpreter.

    If there is none, each pod installs its own, because it must not wait for another. The first complete one is kept.
    """
    inputs = pathlib.Path(requirements).read_bytes()
    if re.search(rb"^\s*(\.|-[rce]|--(requirement|constraint|editable))|\.whl|file:", inputs, re.MULTILINE):
        inputs += archive.read_bytes()  # The requirements refer to other files.
    complete = STATE / "packages" / hashlib.sha256(f"{image} {sys.version} {os.uname().machine}".encode() + inputs).hexdigest()[:16]

    if not complete.exists():
        private = complete.with_name(f"{complete.name}-{uuid.uuid4().hex[:8]}").absolute()
        if install(requirements, private):
            with contextlib.suppress(FileExistsError):
                complete.symlink_to(private.name)
        if complete.resolve() != private:
            shutil.rmtree(private, ignore_errors=True)
        if not complete.exists():
            sys.exit(f"Error: pip failed to install {requirements}")

    # PYTHONPATH serves the image's scripts, which name the image's interpreter.
    directory = complete.resolve()
    for name, path in ("PATH", f"{directory}/bin"), ("PYTHONPATH", site_packages(directory)):
        os.environ[name] = os.pathsep.join(filter(None, [path, os.environ.get(name)]))
    return f"{directory}/bin/python"


def find_volumes(directory):
    """Returns the paths of the volumes that are mounted in a directory, by their relative names."""
    with open("/proc/mounts") as mounts:
        paths = [line.split()[1].replace("\\040", " ") for line in mounts]
    paths = [path for path in paths if path.startswith(f"{directory}/")]
    return {os.path.relpath(path, directory): path for path in paths if not path.startswith(tuple(f"{other}/" for other in paths))}


def main(root, settings, *command):
    signal.signal(signal.SIGTERM, lambda *_: os._exit(143))  # Process 1 has no default handler.
    sys.path = [path for path in sys.path if path]
    settings = json.loads(settings)
    workdir = settings.get("workdir")
    directory = f"{root}/workdir/{workdir['dir']}" if workdir else f"{root}/code"
    archive = pathlib.Path(root, "archive/code.tar.gz")

    try:
        os.makedirs(directory, exist_ok=True)
        os.chdir(directory)
        with tarfile.open(archive) as members:
            unpack(read_archive(members, find_volumes(f"{root}/code")), settings["id"], durable=bool(workdir))
    except OSError as error:
        fix = ". Make the claim writable for this user, or set fsGroup" if isinstance(error, PermissionError) else ""
        sys.exit(f"Error: user {os.getuid()} cannot unpack the code in {directory}: {error}{fix}")

    os.environ["PWD"] = os.getcwd()
    os.environ.setdefault("PYTHONUNBUFFERED", "1")
    os.environ.setdefault("TQDM_POSITION", "-1")  # Adds a newline to each update. Container runtimes log only whole lines.
    try:
        pwd.getpwuid(os.getuid())
    except KeyError:
        os.environ.setdefault("USER", "trainer")  # PyTorch needs a name for its cache directory.

    if settings.get("requirements"):
        python = activate(settings["requirements"], settings.get("image"), archive)
        if command[0] == "torchrun":
            command = (python, "-m", "torch.distributed.run", *command[1:])
    if not shutil.which(command[0]):
        command = ({"python": sys.executable, "bash": "sh"}.get(command[0], command[0]), *command[1:])

    for ignored in signal.SIGPIPE, signal.SIGXFSZ:
        signal.signal(ignored, signal.SIG_DFL)
    try:
        os.execvp(command[0], command)
    except OSError as error:
        sys.exit(f"Error: cannot run {command[0]}: {error.strerror}")


main(*sys.argv[1:])
