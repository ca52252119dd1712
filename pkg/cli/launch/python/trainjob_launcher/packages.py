"""Installs a requirements file into a virtual environment, which later pods and runs reuse.

No command runs in that environment, because what it installs for itself would reach the others. Each pod gets an empty
one on top of it, which sees it through a read-only mount of the claim.
"""

import contextlib
import importlib.util
import os
import pathlib
import re
import shutil
import subprocess
import sys
import time
import uuid
import venv

from . import log, requirements
from .enter import BASE, RUNS, STATE, site_packages
from .volume import is_listed, retry, take_turn

# The environments of the working directory, and those below the top of the claim, in a directory for each user ID.
ENVIRONMENTS = STATE / "packages"
SHARED_ENVIRONMENTS = STATE / "environments"

PIP_SCRIPT = b'import runpy\nrunpy.run_module("pip", run_name="__main__", alter_sys=True)\n'
# The first line that pip gives a script, or the first three if the interpreter's path is long or has spaces.
SHEBANG = rb"#!(/bin/sh\n'''exec' .*\n' '''|.*/bin/python[\d.]*)\n"
MAX_SHEBANG_BYTES = 127


def provide(root, settings, archive):
    """Returns the absolute path of this pod's environment, and records it as that of the run, unless another pod has."""
    name = settings["requirements"]
    claim = pathlib.Path(root, "workdir") if settings.get("workdir") else None
    complete = locate(name, settings.get("image"), archive, claim)

    if not retry(complete.exists):
        retry(lambda: complete.parent.mkdir(exist_ok=True))
        with take_turn(complete.with_name(f"{complete.name}-turn"), lambda: is_listed(complete), "install the requirements"):
            if not is_listed(complete):
                create(complete, lambda directory: install(name, directory))
        if not complete.exists():
            sys.exit(f"Error: pip failed to install {name}")

    base = complete
    if claim:
        base = pathlib.Path(root, "readonly", os.path.relpath(complete, claim.resolve()))
        installed = time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime(complete.lstat().st_mtime))
        line = f"Packages: {name} was installed on {installed}. To get newer versions, change that file, as by adding a comment\n"
        log.write_stream(2, os.fsencode(line))

    run = (RUNS / settings["id"]).absolute()
    own = run / f"{log.pod_name()}-{complete.name[:8]}"
    if not retry(own.exists):
        retry(lambda: create(own, lambda directory: extend(base, directory, own)))

    with contextlib.suppress(OSError):  # Only exec needs the link, so a full volume must not prevent a restart.
        link(run / "packages", own.name)
    return own


def locate(name, image, archive, claim):
    """Returns the absolute path of the environment for a requirements file, which may not exist yet. claim can be None."""
    inputs = retry(pathlib.Path(name).read_bytes)
    text = inputs.decode("utf-8-sig", errors="replace")
    is_local = requirements.depends_on_upload(text)
    if is_local:
        inputs += archive.read_bytes()

    # A directory that has been in use since before environments were shared continues with its versions.
    earlier = ENVIRONMENTS / requirements.identify(image, inputs)
    if retry(earlier.exists):
        return earlier.absolute()

    can_share = claim and not is_local and not requirements.has_url(text)
    shared = make_shared_directory(claim.resolve()) if can_share else None
    return (shared or ENVIRONMENTS.absolute()) / requirements.identify(image, inputs + requirements.describe_context(text))


def make_shared_directory(claim):
    """Returns this user's directory below the top of a claim, or None if it is not writable."""
    directory = claim / SHARED_ENVIRONMENTS / str(os.getuid())
    with contextlib.suppress(OSError):
        top = claim.stat()
        for parent in claim / STATE, claim / SHARED_ENVIRONMENTS:
            with contextlib.suppress(FileExistsError):
                parent.mkdir()
                # Whoever can write to the top must be able to add a directory, as after an upload of code.
                with contextlib.suppress(OSError):
                    os.chown(parent, top.st_uid if os.getuid() == 0 else -1, top.st_gid)
                with contextlib.suppress(OSError):
                    parent.chmod(top.st_mode & 0o3777 | 0o700)
        directory.mkdir(exist_ok=True)
    return directory if os.access(directory, os.W_OK) else None


def create(complete, fill):
    """Fills a private directory, and links complete to it unless fill returns False or another pod was faster."""
    private = complete.with_name(f"{complete.name}-{uuid.uuid4().hex[:8]}")
    try:
        if fill(private):
            retry(lambda: link(complete, private.name))
    finally:
        # Once the link exists, no other try can be used, including those of pods that were killed.
        tries = complete.parent.glob(f"{complete.name}-{'[0-9a-f]' * 8}") if complete.is_symlink() else [private]
        for directory in list(tries):
            if directory.name != complete.resolve().name:
                shutil.rmtree(directory, ignore_errors=True)


def link(path, target):
    """Creates a link, unless another pod has."""
    with contextlib.suppress(FileExistsError):
        path.symlink_to(target)


def create_environment(directory, inherited, with_pip):
    """Creates a virtual environment that also sees the packages in other directories."""
    venv.create(directory, symlinks=True, with_pip=with_pip)
    with open(f"{site_packages(directory)}/image.pth", "w") as file:
        file.writelines(f"import site; site.addsitedir({path!a})\n" for path in inherited)


def install(name, directory):
    """Installs a requirements file beside the image's packages, and reports whether that succeeded."""
    create_environment(directory, requirements.list_image_paths(), with_pip=not importlib.util.find_spec("pip"))
    pip = [f"{directory}/bin/python", "-m", "pip", "install", "--no-user", "--no-cache-dir", "--disable-pip-version-check"]
    return subprocess.call([*pip, "-r", name], env={**os.environ, "TMPDIR": str(directory)}) == 0


def extend(base, directory, final_path):
    """Creates an environment with the packages and the commands of another, whose scripts use the new interpreter."""
    create_environment(directory, [site_packages(base)], with_pip=False)
    (directory / BASE).symlink_to(base)

    shebang = os.fsencode(f"#!{final_path}/bin/python")
    if len(shebang) > MAX_SHEBANG_BYTES or re.search(rb"\s", shebang):
        shebang = b"#!/usr/bin/env python"

    # The image's pip would try to uninstall the versions in the base.
    scripts = dict.fromkeys(["pip", "pip3", f"pip3.{sys.version_info.minor}"], PIP_SCRIPT)
    for name in set(os.listdir(base / "bin")).difference(os.listdir(directory / "bin"), scripts):
        if script := read_script(base / "bin" / name):
            scripts[name] = script
        else:
            (directory / "bin" / name).symlink_to(base / "bin" / name)

    for name, script in scripts.items():
        with open(os.open(directory / "bin" / name, os.O_WRONLY | os.O_CREAT, 0o777), "wb") as file:
            file.write(shebang + b"\n" + script)
    return True


def read_script(path):
    """Returns what follows the interpreter in a Python script, or None for any other file."""
    if not path.is_file():
        return None
    with open(path, "rb") as file:
        start = file.read(4096)
        header = re.match(SHEBANG, start)
        return header and start[header.end() :] + file.read()
