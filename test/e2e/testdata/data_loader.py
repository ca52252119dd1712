"""Loads ImageNet-sized batches in worker processes, which share them through /dev/shm."""

import torch

images = torch.utils.data.TensorDataset(torch.zeros(1, 3, 224, 224).expand(512, -1, -1, -1))
# Retain all batches so that /dev/shm usage exceeds the default limit of 64 MiB.
batches = list(torch.utils.data.DataLoader(images, batch_size=64, num_workers=2))
print(f"loaded {len(batches)} batches")
