import json
import sys

from pods import SOURCE, PodTest
from test_packages import WHEEL, wheel

PROJECT = {"name": "my-lib", "scripts": {"mylib-train": "mylib.cli:main"}}


def package(origin, name="mylib", root=""):
    cli = "import mylib\ndef main():\n    print('imported', mylib.ORIGIN)"
    return {f"{root}{name}/__init__.py": f"ORIGIN = {origin!r}", f"{root}{name}/cli.py": cli}


def printing(name="mylib"):
    return f"import {name}; print('imported', {name}.ORIGIN)"


class ProjectTest(PodTest):
    """The image's packages are those in the user's site directory."""

    def setUp(self):
        super().setUp()
        self.base = self.root.path / "image"
        self.site = self.base / f"lib/python{sys.version_info.major}.{sys.version_info.minor}/site-packages"
        self.runs = 0

    def install(self, files, distribution="my_lib"):
        record = "".join(f"{name},,\n" for name in files)
        for name, text in {**files, f"{distribution}-1.0.dist-info/RECORD": record}.items():
            (self.site / name).parent.mkdir(parents=True, exist_ok=True)
            (self.site / name).write_text(text)

    def run_upload(self, files, command, code=0, env=None, **fields):
        self.runs += 1
        parents = {name[: index + 1]: "" for name in files for index, character in enumerate(name) if character == "/"}
        self.root.pack(dict(sorted({**parents, **files}.items())))
        env = {"PYTHONUSERBASE": str(self.base), "PATH": f"{self.base}/bin:{sys.exec_prefix}/bin:/usr/bin:/bin", **(env or {})}
        workdir = {"claim": "results", "dir": str(self.runs)}
        return self.run_pod(str(self.runs), command, code, env=env, **{"project": PROJECT, "workdir": workdir, **fields})

    def assert_upload_runs(self, notice):
        scripts = {"train.py": printing(), "examples/train.py": printing()}
        for root, command, is_shadowed in (
            ("src/", "python train.py", True),
            ("src/", "python examples/train.py", True),
            ("", "python examples/train.py", True),
            ("src/", "mylib-train", True),
            ("", "cd /; mylib-train", True),
            ("src/", "python -m mylib.cli && python train.py", True),
            ("", "python train.py", False),
        ):
            with self.subTest(root=root, command=command):
                output = self.run_upload({**package("upload", root=root), **scripts}, command)
                self.assertIn("imported upload\n", output)
                self.assertEqual(f"Importing mylib from the upload ({root}mylib) instead of" in output, notice and is_shadowed, output)

    def test_upload_replaces_the_installed_copy(self):
        self.install(package("image"))
        (self.base / "bin").mkdir()
        (self.base / "bin/mylib-train").write_text(f"#!{sys.executable}\nfrom mylib.cli import main\nmain()")
        (self.base / "bin/mylib-train").chmod(0o755)
        self.assert_upload_runs(notice=True)

    def test_nothing_is_installed(self):
        self.assert_upload_runs(notice=False)

    def test_editable_installation_in_the_image(self):
        clone = self.root.path / "clone"
        self.install({f"../../../../clone/{name}": text for name, text in package("image", root="src/").items()}, "other")
        url = json.dumps({"url": f"file://{clone}", "dir_info": {"editable": True}})
        self.install({"my_lib.pth": f"{clone}/src", "my_lib-1.0.dist-info/direct_url.json": url})
        self.assertIn("imported upload\n", self.run_upload(package("upload", root="src/"), ["python", "-c", printing()]))

    def test_other_library_is_not_hidden(self):
        self.install(package("library", "datasets"), "datasets")
        for root in "", "src/":
            files = {**package("upload", "datasets", root), f"{root}csv.py": "1/0", "examples/a.py": f"import csv; {printing('datasets')}"}
            self.assertIn("imported library\n", self.run_upload(files, "python examples/a.py"))

    def test_directory_of_data_is_no_package(self):
        files = {"wandb/debug.log": "", "examples/a.py": "import wandb"}
        self.assertIn("No module named 'wandb'", self.run_upload(files, "python examples/a.py", code=1))

    def test_src_is_a_package(self):
        files = {"src/__init__.py": "ORIGIN = 'upload'", "src/utils.py": "", "examples/a.py": f"{printing('src')}; import utils"}
        output = self.run_upload(files, "python examples/a.py", code=1)
        self.assertIn("imported upload\n", output)
        self.assertIn("No module named 'utils'", output)

    def test_namespace_package_keeps_other_parts(self):
        self.install(package("image", root="company/"))
        self.install(package("library", "other", "company/"), "other")
        script = f"{printing('company.mylib')}; import company.other"
        output = self.run_upload(package("upload", root="src/company/"), ["python", "-c", script])
        self.assertIn("imported upload\n", output)

    def test_compiled_modules_come_from_the_image(self):
        self.install({**package("image"), "mylib/ops/_C.so": ""})
        output = self.run_upload(package("upload", root="src/"), ["python", "-c", printing()])
        self.assertRegex(output, "Warning: mylib is imported from .*/mylib, because .* compiled module ops/_C.so")
        self.assertIn("imported image\n", output)

    def test_package_in_another_directory(self):
        self.install(package("image"))
        output = self.run_upload(package("upload", root="python/"), ["python", "-c", printing()], project={"name": "mylib"})
        self.assertRegex(output, "Warning: mylib is imported from .*, because the upload has it neither")
        self.assertIn("imported image\n", output)

    def test_only_the_generated_version_comes_from_the_image(self):
        self.install({**package("image"), "mylib/_version.py": "", "mylib/deleted.py": ""})
        script = "import mylib._version; print('imported', mylib.ORIGIN); import mylib.deleted"
        output = self.run_upload(package("upload", root="src/"), ["python", "-c", script], code=1)
        self.assertIn("imported upload\n", output)
        self.assertIn("No module named 'mylib.deleted'", output)

    def test_sitecustomize_of_the_user_runs(self):
        output = self.run_upload({"hooks/sitecustomize.py": "print('customized')"}, "python -c ''", env={"PYTHONPATH": "hooks"})
        self.assertIn("customized\n", output)

    def test_exec_and_a_run_without_a_claim(self):
        self.install(package("image"))
        self.assertIn("imported upload\n", self.run_upload(package("upload", root="src/"), "mylib-train", workdir=None))

        enter = [sys.executable, "-I", "-S", "-c", (SOURCE / "trainjob_launcher/enter.py").read_text(), self.root.path / "code", "", "{}"]
        self.assertIn("imported upload\n", self.finish(self.spawn([*enter, "mylib-train"], {"PYTHONUSERBASE": str(self.base)})))

    def test_pythonpath_precedes_the_requirements(self):
        files = {"requirements.txt": f"--no-index\n{WHEEL}", WHEEL: wheel(1), "src/extra.py": "VERSION = 2"}
        command = ["python", "-c", "import extra; print('version', extra.VERSION)"]
        output = self.run_upload(files, command, env={"PYTHONPATH": "src"}, requirements="requirements.txt", project={})
        self.assertIn("version 2\n", output)
