import accelerate
import torch

accelerator = accelerate.Accelerator()
model = torch.nn.Linear(4, 1)
model, optimizer = accelerator.prepare(model, torch.optim.SGD(model.parameters(), lr=0.01))
for _ in range(3):
    optimizer.zero_grad()
    accelerator.backward(model(torch.randn(8, 4)).square().mean())
    optimizer.step()

accelerator.save_state("out")
accelerator.print(f"{accelerator.num_processes} processes")
accelerator.wait_for_everyone()
accelerator.end_training()
