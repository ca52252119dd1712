"""A transformers Trainer that saves a checkpoint when its pod is stopped, and resumes at the next step.

Run it with "python train.py", or in a cluster as docs/tasks/checkpoints.md shows.

When you adapt it:
- Keep SaveOnSigterm last in the callbacks, because it exits.
- Do not use get_last_checkpoint or resume_from_checkpoint=True. They select the newest directory even
  if it is half written, and then every restart fails.
- Leave save_total_limit unset. It counts incomplete checkpoints too, and deletes old ones before the
  new one is marked.
- Create an empty file named "complete" in any checkpoint from before you added MarkComplete.
- Set dataloader_multiprocessing_context only together with dataloader_num_workers.

With eval_strategy="epoch", a stop can skip the evaluation of the saved step, which then cannot become
the best checkpoint. If max_steps ends in the middle of an epoch, a restart after the last step trains
one more. The example uses DDP, and is not tested with FSDP or DeepSpeed.
"""

import os
import shutil
import signal
import sys
from pathlib import Path

import torch
from accelerate.utils import reduce, wait_for_everyone
from torch import nn
from transformers import Trainer, TrainerCallback, TrainingArguments

EPOCHS = 10
BATCH_SIZE = 64  # For all ranks together, so that you can resume with another number of them.
SAVE_STEPS = 20


def complete_checkpoints(output_dir):
    """Returns the checkpoints that all ranks have finished writing, oldest first."""
    paths = [marker.parent for marker in Path(output_dir).glob("checkpoint-*/complete")]
    return sorted(paths, key=lambda path: int(path.name.removeprefix("checkpoint-")))


class MarkComplete(TrainerCallback):
    """Marks each checkpoint as complete, and keeps the last two and the best one."""

    def on_save(self, args, state, control, **kwargs):
        wait_for_everyone()
        if state.is_world_process_zero:
            Path(args.output_dir, f"checkpoint-{state.global_step}", "complete").touch()
            for path in complete_checkpoints(args.output_dir)[:-2]:
                if path != Path(state.best_model_checkpoint or ""):
                    shutil.rmtree(path, ignore_errors=True)


class SaveOnSigterm(TrainerCallback):
    terminating = False
    stop = False

    def on_train_begin(self, args, state, control, **kwargs):
        signal.signal(signal.SIGTERM, lambda *_: setattr(self, "terminating", True))

    def on_step_end(self, args, state, control, **kwargs):
        # The signal may have reached only one pod.
        self.stop = bool(reduce(torch.tensor(int(self.terminating), device=args.device), "sum"))
        control.should_save |= self.stop

    def on_save(self, args, state, control, **kwargs):
        if self.stop:
            wait_for_everyone()
            sys.exit(143)


class Model(nn.Module):
    def __init__(self):
        super().__init__()
        self.layers = nn.Sequential(nn.Linear(16, 64), nn.ReLU(), nn.Dropout(0.1), nn.Linear(64, 1))

    def forward(self, inputs, targets):
        return {"loss": nn.functional.mse_loss(self.layers(inputs), targets)}


def main():
    # torchrun sends SIGTERM to a rank's whole process group, which would kill the DataLoader's workers.
    os.register_at_fork(after_in_child=os.setpgrp)

    # With several ranks on CPUs, the Trainer loads the optimizer to "cpu:0", which torch.load does not know.
    torch.serialization.register_package(0, lambda _: None, lambda storage, device: storage if device.startswith("cpu:") else None)

    torch.manual_seed(0)
    dataset = [{"inputs": point, "targets": point.sin().sum(0, keepdim=True)} for point in torch.randn(2048, 16)]
    args = TrainingArguments(
        output_dir="out",
        num_train_epochs=EPOCHS,
        per_device_train_batch_size=BATCH_SIZE // int(os.environ.get("WORLD_SIZE", 1)),
        learning_rate=0.01,
        save_steps=SAVE_STEPS,
        logging_steps=10,
        disable_tqdm=True,
        dataloader_num_workers=2,
        dataloader_multiprocessing_context="fork",
        ddp_find_unused_parameters=False,
        use_cpu=not torch.cuda.is_available(),
    )
    trainer = Trainer(Model(), args, train_dataset=dataset, callbacks=[MarkComplete(), SaveOnSigterm()])

    checkpoints = complete_checkpoints(args.output_dir)
    trainer.train(resume_from_checkpoint=str(checkpoints[-1]) if checkpoints else None)

    trainer.save_model()


if __name__ == "__main__":
    main()
    # With Gloo, this can deadlock inside main, where the model still refers to the process group.
    if torch.distributed.is_initialized():
        torch.distributed.destroy_process_group()
