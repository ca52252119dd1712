"""Trains with the Trainer of docs/tasks/frameworks.md, and saves each pod's weights. Each pod has its own data."""

import os

import lightning
import torch


class Model(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.linear = torch.nn.Linear(4, 1)

    def training_step(self, batch):
        return self.linear(batch).square().mean()

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), lr=0.1)


pod = os.environ["JOB_COMPLETION_INDEX"]
torch.manual_seed(0)
model = Model()
torch.manual_seed(int(pod))

trainer = lightning.Trainer(
    num_nodes=int(os.environ["GROUP_WORLD_SIZE"]),
    devices=int(os.environ["LOCAL_WORLD_SIZE"]),
    max_epochs=2,
)
trainer.fit(model, torch.utils.data.DataLoader(torch.randn(32, 4), batch_size=4))

with open(f"/shared/model-{pod}", "w") as file:
    print(trainer.world_size, "processes", model.linear.weight.tolist(), file=file)
torch.distributed.destroy_process_group()
