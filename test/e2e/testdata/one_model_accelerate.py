"""Trains with the default Accelerator, and saves each pod's weights. Each pod has its own data."""

import os

import accelerate
import torch

pod = os.environ["JOB_COMPLETION_INDEX"]
accelerator = accelerate.Accelerator()
torch.manual_seed(0)
linear = torch.nn.Linear(4, 1)
torch.manual_seed(int(pod))

model, optimizer = accelerator.prepare(linear, torch.optim.SGD(linear.parameters(), lr=0.1))
for _ in range(8):
    optimizer.zero_grad()
    accelerator.backward(model(torch.randn(4, 4)).square().mean())
    optimizer.step()

with open(f"/shared/model-{pod}", "w") as file:
    print(accelerator.num_processes, "processes", linear.weight.tolist(), file=file)
accelerator.wait_for_everyone()
accelerator.end_training()
