"""Fits a linear model with the learning rate --lr. The test prepends report_progress.py.

One feature is much larger than the others, so that a high rate diverges, and a low one is slow.
"""

import argparse
import os
import time  # noqa: F401

import torch

EPOCHS = 10

parser = argparse.ArgumentParser()
parser.add_argument("--lr", type=float)
lr = parser.parse_args().lr

torch.manual_seed(0)
inputs = torch.randn(256, 4) * torch.tensor([6.7, 1.0, 1.0, 1.0])
targets = inputs.sum(dim=1, keepdim=True)
model = torch.nn.Linear(4, 1)

for epoch in range(1, EPOCHS + 1):
    for _ in range(10):
        model.zero_grad()
        loss = torch.nn.functional.mse_loss(model(inputs), targets)
        loss.backward()
        for parameter in model.parameters():
            parameter.data -= lr * parameter.grad
    report_progress(epoch, loss.item())  # noqa: F821

os.makedirs("out", exist_ok=True)
torch.save(model.state_dict(), "out/model.pt")
