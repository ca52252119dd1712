"""A Lightning Trainer that saves a checkpoint when its pod is stopped, and resumes at the next step.

Run it with "python train.py", or in a cluster as docs/tasks/checkpoints.md shows.

When you adapt it:
- Use DDP. With a sharded model, the second save fails with "Directory not empty".
- Do not resume from the last.ckpt of ModelCheckpoint. Lightning copies it over the previous one, so a
  kill can destroy both. To keep the best model with ModelCheckpoint, give it a fixed dirpath, or each
  restart forgets the best score.
- Have at least two steps in each epoch. The callbacks never save after an epoch's last step, so a
  signal in that step is handled after the validation and the next step.
- Keep ResumingSampler, because Lightning restores the step but not the position in the data. Ignore
  the warning that the DataLoader is not resumable. Do not use drop_last or limit_train_batches, and do
  not change accumulate_grad_batches between runs.
- With dropout, seed each step as the PyTorch example does. Lightning does not save the state of its
  random number generators, so a resumed run would end with different weights.
- Call save after fit, or the checkpoint lacks the steps since the last periodic save.

With val_check_interval, a stop can skip the validation of the saved step, which then cannot become the
best checkpoint. A restart after EarlyStopping has stopped training runs another epoch.
"""

import math
import os
import signal
import sys

import lightning as L
import torch
from torch import nn
from torch.utils.data import DataLoader, DistributedSampler, TensorDataset

EPOCHS = 10
BATCH_SIZE = 64  # For all ranks together, so that you can resume with another number of them.
SAVE_STEPS = 20


def save(trainer):
    """Not for sharded models, whose checkpoint is a directory that os.replace cannot replace."""
    trainer.save_checkpoint("out/last.tmp", weights_only=False)
    if trainer.is_global_zero:
        os.replace("out/last.tmp", "out/last.ckpt")
    trainer.strategy.barrier()


def can_save(trainer, batch_idx):
    # A checkpoint omits accumulated gradients. After one from an epoch's last batch, Lightning miscounts epochs.
    return (batch_idx + 1) % trainer.accumulate_grad_batches == 0 and not trainer.is_last_batch


class SavePeriodically(L.Callback):
    def on_train_batch_end(self, trainer, module, outputs, batch, batch_idx):
        step_in_epoch = batch_idx // trainer.accumulate_grad_batches
        if can_save(trainer, batch_idx) and step_in_epoch % SAVE_STEPS == 0:
            save(trainer)


class SaveOnSigterm(L.Callback):
    terminating = False

    def on_train_start(self, trainer, module):
        # This replaces Lightning's own handler.
        signal.signal(signal.SIGTERM, lambda *_: setattr(self, "terminating", True))

    def on_train_batch_end(self, trainer, module, outputs, batch, batch_idx):
        # The signal may have reached only one pod.
        if can_save(trainer, batch_idx) and trainer.strategy.reduce_boolean_decision(self.terminating, all=False):
            save(trainer)
            sys.exit(143)


class ResumingSampler(DistributedSampler):
    """Derives the epoch from the number of consumed batches, and skips them."""

    def __init__(self, dataset, trainer, batch_size):
        super().__init__(dataset, trainer.world_size, trainer.global_rank)
        self.trainer = trainer
        self.batch_size = batch_size

    def __iter__(self):
        consumed = self.trainer.fit_loop.total_batch_idx + 1  # global_step would count the step of each optimizer.
        self.epoch, done = divmod(consumed, math.ceil(len(self) / self.batch_size))
        yield from list(super().__iter__())[done * self.batch_size :]


class Model(L.LightningModule):
    def __init__(self):
        super().__init__()
        self.layers = nn.Sequential(nn.Linear(16, 64), nn.ReLU(), nn.Linear(64, 1))

    def training_step(self, batch):
        inputs, targets = batch
        loss = nn.functional.mse_loss(self.layers(inputs), targets)
        if self.global_step % 10 == 0:
            self.print(f"step {self.global_step} loss {loss.item():.3f}")
        return loss

    def configure_optimizers(self):
        return torch.optim.AdamW(self.parameters(), lr=0.01)


def main():
    # torchrun sends SIGTERM to a rank's whole process group, which would kill the DataLoader's workers.
    os.register_at_fork(after_in_child=os.setpgrp)

    torch.manual_seed(0)
    points = torch.randn(2048, 16)
    dataset = TensorDataset(points, points.sin().sum(1, keepdim=True))
    model = Model()
    trainer = L.Trainer(
        num_nodes=int(os.environ.get("GROUP_WORLD_SIZE", 1)),
        devices=int(os.environ.get("LOCAL_WORLD_SIZE", 1)),
        max_epochs=EPOCHS,
        callbacks=[SaveOnSigterm(), SavePeriodically()],
        enable_checkpointing=False,
        enable_progress_bar=False,
        logger=False,
    )

    batch_size = BATCH_SIZE // trainer.world_size
    sampler = ResumingSampler(dataset, trainer, batch_size)
    loader = DataLoader(dataset, batch_size, sampler=sampler, num_workers=2, multiprocessing_context="fork")
    trainer.fit(model, loader, ckpt_path="out/last.ckpt" if os.path.exists("out/last.ckpt") else None)

    save(trainer)
    if trainer.is_global_zero:
        torch.save(model.state_dict(), "out/model.pt")


if __name__ == "__main__":
    main()
