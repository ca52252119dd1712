"""Uses the Lightning example's callback and sampler with two optimizers, as in a GAN. Fails if a resume changes the samples."""

import contextlib
import signal

import lightning as L
import torch
from torch.utils.data import DataLoader
from train import ResumingSampler, SaveOnSigterm

DATASET = range(50)
BATCH_SIZE = 8


class Model(L.LightningModule):
    def __init__(self, last_batch):
        super().__init__()
        self.automatic_optimization = False
        self.layer = torch.nn.Linear(1, 1)
        self.last_batch = last_batch
        self.batches = []

    def training_step(self, batch):
        for optimizer in self.optimizers():
            optimizer.step()
        self.batches.append(batch.tolist())
        if len(self.batches) == self.last_batch:
            signal.raise_signal(signal.SIGTERM)

    def configure_optimizers(self):
        return [torch.optim.SGD([self.layer.weight]), torch.optim.SGD([self.layer.bias])]


def fit(last_batch=None, checkpoint=None):
    model = Model(last_batch)
    trainer = L.Trainer(max_epochs=3, callbacks=[SaveOnSigterm()], enable_progress_bar=False, logger=False)
    loader = DataLoader(DATASET, BATCH_SIZE, sampler=ResumingSampler(DATASET, trainer, BATCH_SIZE))
    with contextlib.suppress(SystemExit):
        trainer.fit(model, loader, ckpt_path=checkpoint)
    return model.batches


got = fit(last_batch=2) + fit(checkpoint="out/last.ckpt")
want = fit()
assert got == want, f"got batches {got}, want {want}"
