import argparse

import lightning
import torch


class Model(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.linear = torch.nn.Linear(4, 1)

    def training_step(self, batch):
        return self.linear(batch).square().mean()

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), lr=0.01)


parser = argparse.ArgumentParser()
parser.add_argument("--num-nodes", type=int)
parser.add_argument("--devices", type=int)
args = parser.parse_args()

checkpoint = lightning.pytorch.callbacks.ModelCheckpoint(dirpath="out", save_last=True)
trainer = lightning.Trainer(num_nodes=args.num_nodes, devices=args.devices, strategy="ddp", max_epochs=2, callbacks=[checkpoint])
trainer.fit(Model(), torch.utils.data.DataLoader(torch.randn(32, 4), batch_size=4), ckpt_path="last")
trainer.print(f"{trainer.world_size} processes")
