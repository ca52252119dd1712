"""Imports the project's own packages from the upload. project.py saves this file as sitecustomize.py, with a call of install.

PYTHONPATH would not do, because a directory of the upload such as datasets would then hide the library of that name. Every
Python process of the run loads this file, and the upload can shadow the standard library, so it imports next to nothing.
"""

from __future__ import annotations

import os
import sys
from importlib.machinery import ModuleSpec, PathFinder

# The build of a project generates one of these modules, so a clone lacks it.
VERSION_MODULES = ("_version", "version", "__version__")


class Finder:
    """Decides at each import, because the command can install packages before it starts Python."""

    def __init__(self, project: str, directory: str) -> None:
        self.project = normalize(project)
        self.directory = directory
        source = os.path.join(directory, "src")
        is_package = os.path.exists(os.path.join(source, "__init__.py"))
        self.roots = [directory] if is_package else [source, directory]
        self.replaced: dict[str, list[str]] = {}  # The locations of the installed copies, by package.
        self.is_searching = False

    def find_spec(self, name: str, path: list[str] | None = None, target: object = None) -> ModuleSpec | None:
        if path is not None:
            package, _, module = name.partition(".")
            if package in self.replaced and module in VERSION_MODULES:
                return PathFinder.find_spec(name, [*path, *self.replaced[package]])
            return None

        uploaded = PathFinder.find_spec(name, self.roots)
        if self.is_searching or not (uploaded or normalize(name) == self.project):
            return None
        installed = self.find_installed(name)
        return self.choose(name, uploaded, installed)

    def find_installed(self, name: str) -> ModuleSpec | None:
        """Returns what Python would import without this finder."""
        self.is_searching = True  # Another finder can search all of them again.
        try:
            later = sys.meta_path[sys.meta_path.index(self) + 1 :]  # type: ignore[arg-type]
            return next(filter(None, (finder.find_spec(name, None) for finder in later if hasattr(finder, "find_spec"))), None)
        finally:
            self.is_searching = False

    def choose(self, name: str, uploaded: ModuleSpec | None, installed: ModuleSpec | None) -> ModuleSpec | None:
        copies = [location for location in list_locations(installed) if not self.is_uploaded(location)]
        if installed and installed.origin and not copies:  # It is built in, or the script's directory has it.
            return installed
        if copies and not self.owns(name, copies[0]):
            return installed

        # A directory without __init__.py is part of a namespace package, or no code at all, such as the logs in wandb.
        is_code = uploaded and (uploaded.origin or copies or normalize(name) == self.project or self.is_in_source(uploaded))
        preferred = PathFinder.find_spec(name, [*self.roots, *sys.path]) if is_code else None
        if not copies:
            return preferred or installed

        locations = list_locations(preferred)
        if not preferred or not self.is_uploaded(locations[0]):
            announce(name, f"Warning: {name} is imported from {copies[0]}, because the upload has it neither in src nor at the top")
            return installed
        if compiled := find_missing_compiled(copies[0], locations[0]):
            announce(
                name,
                f"Warning: {name} is imported from {copies[0]}, because the upload lacks its compiled module {compiled}. "
                "Your edits of it have no effect, unless --requirements builds it from the upload",
            )
            return installed

        announce(name, f"Importing {name} from the upload ({os.path.relpath(locations[0], self.directory)}) instead of {copies[0]}")
        self.replaced[name] = copies
        if preferred.submodule_search_locations is not None:
            preferred.submodule_search_locations = locations  # That of a namespace package would follow sys.path.
        return preferred

    def is_in_source(self, spec: ModuleSpec) -> bool:
        return any(os.path.dirname(location) != self.directory for location in list_locations(spec))

    def is_uploaded(self, location: str) -> bool:
        top = os.path.relpath(os.path.abspath(location), self.directory).split(os.sep)[0]
        return top not in (os.pardir, ".trainjob")

    def owns(self, name: str, location: str) -> bool:
        """Reports whether an installed module belongs to the distribution that the project declares."""
        parent = os.path.dirname(location)
        if os.path.dirname(os.__file__) in (parent, os.path.dirname(parent)) and not parent.endswith("-packages"):
            return False
        if normalize(name) == self.project:
            return True

        # An editable installation names only the directory of its project.
        source = os.path.dirname(parent) if os.path.basename(parent) == "src" else parent
        for metadata in self.list_metadata():
            files = (line.split(",")[0].split("/")[0] for line in read(metadata, "RECORD").splitlines())
            names = {*files, *read(metadata, "top_level.txt").split()}
            if names & {name, f"{name}.py"} or f'"file://{source}"' in read(metadata, "direct_url.json"):
                return True
        return False

    def list_metadata(self) -> list[str]:
        found = []
        for directory in filter(os.path.isdir, sys.path):
            for entry in os.listdir(directory) if os.access(directory, os.R_OK) else []:
                stem, extension = os.path.splitext(entry)
                if extension in (".dist-info", ".egg-info") and normalize(stem.partition("-")[0]) == self.project:
                    found.append(os.path.join(directory, entry))
        return found


def normalize(name: str) -> str:
    """See https://packaging.python.org/en/latest/specifications/name-normalization/."""
    return "_".join(filter(None, name.lower().replace("-", "_").replace(".", "_").split("_")))


def list_locations(spec: ModuleSpec | None) -> list[str]:
    """Returns the directories of a package, or the file of a module."""
    if spec and spec.submodule_search_locations:
        return list(spec.submodule_search_locations)
    return [spec.origin] if spec and spec.origin and spec.has_location else []


def read(directory: str, name: str) -> str:
    try:
        with open(os.path.join(directory, name), encoding="utf-8", errors="replace") as file:
            return file.read()
    except OSError:
        return ""


def find_missing_compiled(installed: str, uploaded: str) -> str:
    """Returns the relative path of a shared library that only the installed package has, or ""."""
    for directory, _, files in os.walk(installed):
        for name in files:
            if name.endswith(".so"):
                relative = os.path.relpath(os.path.join(directory, name), installed)
                if not os.path.exists(os.path.join(uploaded, relative)):
                    return relative
    return ""


def announce(name: str, text: str) -> None:
    """Logs a text in one worker of each pod. The variable keeps the processes of its data loader from repeating it."""
    announced = os.environ.get("TRAINJOB_ANNOUNCED_IMPORTS", "").split()
    if name not in announced and os.environ.get("LOCAL_RANK", "0") == "0":
        os.environ["TRAINJOB_ANNOUNCED_IMPORTS"] = " ".join([*announced, name])
        print(f"{text}\n", end="", file=sys.stderr, flush=True)


def install(project: str) -> None:
    """Runs the sitecustomize that this one hides, and adds the finder. This file is in .trainjob/code/ID/project."""
    here = os.path.dirname(__file__)
    sys.path[:] = [path for path in sys.path if path != here]
    this_module = sys.modules.pop(__name__)
    try:
        __import__(__name__)
    except ImportError as error:
        if error.name != __name__:
            raise
    finally:
        sys.modules.setdefault(__name__, this_module)  # The import that is running this module expects an entry.
        sys.meta_path.insert(0, Finder(project, os.path.normpath(os.path.join(here, "../../../.."))))  # type: ignore[arg-type]
