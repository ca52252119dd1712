# Added by kubectl trainjob run: unpacks the code, installs its requirements and then becomes the command.
import os
import pwd
import shutil
import signal
import site
import subprocess
import sys
import tarfile


def install(requirements, directory):
    """Installs into a virtual environment that also sees the image's packages, and returns its interpreter."""
    import importlib.util
    import venv

    venv.create(directory, symlinks=True, with_pip=not importlib.util.find_spec("pip"))
    python = f"{directory}/bin/python"
    packages = f"{directory}/lib/python{sys.version_info.major}.{sys.version_info.minor}/site-packages"
    inherited = [path for path in sys.path if path in (site.USER_SITE, *site.getsitepackages())]
    with open(f"{packages}/image.pth", "w") as file:
        file.writelines(f"import site; site.addsitedir({path!r})\n" for path in inherited)

    pip = [python, "-m", "pip", "install", "--no-user", "--no-cache-dir", "--disable-pip-version-check", "-r", requirements]
    if subprocess.call(pip, env={**os.environ, "TMPDIR": directory}):
        sys.exit(f"Error: pip failed to install {requirements}")

    # PYTHONPATH serves the image's scripts, which name the image's interpreter.
    for name, path in ("PATH", f"{directory}/bin"), ("PYTHONPATH", packages):
        os.environ[name] = os.pathsep.join(filter(None, [path, os.environ.get(name)]))
    return python


def main(root, requirements, *command):
    signal.signal(signal.SIGTERM, lambda *_: os._exit(143))  # Process 1 has no default handler.
    sys.path = [path for path in sys.path if path]
    os.chdir(f"{root}/code")
    with open("/proc/mounts") as mounts:
        paths = [line.split()[1].replace("\\040", " ") for line in mounts]
    volumes = tuple(f"{path}/" for path in paths if path.startswith(f"{os.getcwd()}/"))
    with tarfile.open(f"{root}/archive/code.tar.gz") as archive:
        archive.extraction_filter = lambda member, _: member  # Allow links to volumes.
        # Never overwrite the files of a volume that is mounted in the directory.
        archive.extractall(members=[member for member in archive if not f"{os.getcwd()}/{member.name}/".startswith(volumes)])

    os.environ["PWD"] = os.getcwd()
    os.environ.setdefault("PYTHONUNBUFFERED", "1")
    os.environ.setdefault("TQDM_POSITION", "-1")  # Adds a newline to each update. Container runtimes log only whole lines.
    try:
        pwd.getpwuid(os.getuid())
    except KeyError:
        os.environ.setdefault("USER", "trainer")  # PyTorch needs a name for its cache directory.

    if requirements:
        python = install(requirements, f"{root}/packages")
        if command[0] == "torchrun":
            command = (python, "-m", "torch.distributed.run", *command[1:])
    if command[0] == "python" and not shutil.which("python"):
        command = (sys.executable, *command[1:])

    for ignored in signal.SIGPIPE, signal.SIGXFSZ:
        signal.signal(ignored, signal.SIG_DFL)
    try:
        os.execvp(command[0], command)
    except OSError as error:
        sys.exit(f"Error: cannot run {command[0]}: {error.strerror}")


main(*sys.argv[1:])
