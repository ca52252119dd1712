"""Fits a line with DistributedDataParallel. It reads only RANK, WORLD_SIZE, MASTER_ADDR and MASTER_PORT."""

import torch
import torch.distributed as dist

dist.init_process_group("gloo")
torch.manual_seed(dist.get_rank())
model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(1, 1))
optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
for _ in range(50):
    x = torch.randn(32, 1)
    optimizer.zero_grad()
    torch.nn.functional.mse_loss(model(x), 3 * x).backward()
    optimizer.step()
print(f"rank {dist.get_rank()} of {dist.get_world_size()} learned {model.module.weight.item():.1f}\n", end="")
dist.barrier()
dist.destroy_process_group()
