"""Notices that the workers of one torchrun each train their own model, because the script never connects them.

That can be on purpose, as in a sweep, so it fails nothing.
"""

from __future__ import annotations

import collections
import importlib.util
import sys
from importlib.machinery import ModuleSpec
from typing import Any

import trainjob_torch
from trainjob_output import TRAINS_APART, TerminationLog, optional

PART = "the check for a process group"
OPTIMIZER_MODULE = "torch.optim.optimizer"
# These connect the workers without a process group.
OTHER_LIBRARIES = ("horovod", "mpi4py.MPI", "torch_xla")


class Check:
    """Is an import finder until the script has imported PyTorch, and then a hook of its first optimizer step."""

    def __init__(self, world_size: int, output: TerminationLog) -> None:
        self.world_size = world_size
        self.output = output
        self.is_searching = False
        self.module: Any = None
        self.has_stepped = False
        self.has_stepped_alone = False

    def install(self) -> None:
        if self.world_size > 1:
            sys.meta_path.insert(0, self)  # type: ignore[arg-type]

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        # The finder stays in sys.meta_path, because an import in another thread would skip the one after it.
        if name != OPTIMIZER_MODULE or self.is_searching:
            return None

        self.is_searching = True
        spec = importlib.util.find_spec(name)
        with optional(PART):
            loader: Any = spec and spec.loader
            execute = loader.exec_module

            def execute_and_register(module: Any) -> None:
                execute(module)
                if module.__name__ == OPTIMIZER_MODULE:
                    with optional(PART):
                        module.register_optimizer_step_pre_hook(self.before_step)
                        self.module = module

            loader.exec_module = execute_and_register
        return spec

    def before_step(self, *_: object) -> None:
        # torch.compile traces the hooks of a step, and would stop at the code below.
        if self.has_stepped or sys.modules["torch"].compiler.is_compiling():
            return

        self.has_stepped = True
        with optional(PART):
            # PyTorch is iterating over the hooks, so removing one would raise an error there.
            if len(self.module._global_optimizer_pre_hooks) == 1:
                self.module._global_optimizer_pre_hooks = collections.OrderedDict()

            if not is_connected():
                self.has_stepped_alone = True
                self.output.log_once(
                    TRAINS_APART,
                    f"Warning: each of the {self.world_size} processes trains its own model, because the script has not created "
                    "a process group. To train one model, call init_process_group, or set num_nodes in Lightning",
                )

    def record(self) -> None:
        """Tells the controller at the worker's exit, unless the steps were only a trial before the workers connected."""
        with optional(PART):
            if self.has_stepped_alone and not is_connected():
                self.output.record_apart()


def is_connected() -> bool:
    uses_rpc = getattr(sys.modules.get("torch.distributed.rpc"), "_init_counter", 0) > 0
    return trainjob_torch.has_initialized() or uses_rpc or any(name in sys.modules for name in OTHER_LIBRARIES)
