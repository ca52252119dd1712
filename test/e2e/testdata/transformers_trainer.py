"""Trains a digit classifier with the transformers Trainer, which has built-in progress reporting."""

import torch
import transformers
from sklearn.datasets import load_digits


class Classifier(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.layers = torch.nn.Sequential(torch.nn.Linear(64, 64), torch.nn.ReLU(), torch.nn.Linear(64, 10))

    def forward(self, pixels, labels):
        logits = self.layers(pixels)
        return {"loss": torch.nn.functional.cross_entropy(logits, labels), "logits": logits}


torch.manual_seed(0)
images, labels = load_digits(return_X_y=True)
rows = [{"pixels": torch.tensor(x / 16, dtype=torch.float32), "labels": int(y)} for x, y in zip(images, labels)]
train, test = torch.utils.data.random_split(rows, [1440, 357])
args = transformers.TrainingArguments(
    output_dir="/tmp/output",
    use_cpu=True,
    ddp_backend="gloo",
    num_train_epochs=20,
    per_device_train_batch_size=48,
    per_device_eval_batch_size=200,
    learning_rate=0.01,
    eval_strategy="epoch",
    save_strategy="no",
    disable_tqdm=True,
)
trainer = transformers.Trainer(
    model=Classifier(),
    args=args,
    train_dataset=train,
    eval_dataset=test,
    compute_metrics=lambda p: {"accuracy": float((p.predictions.argmax(1) == p.label_ids).mean())},
)
if args.process_index == 0:
    print(f"transformers {transformers.__version__}: {args.world_size} processes start at epoch 1")
trainer.train()
result = trainer.evaluate()
if args.process_index == 0:
    print(f"epoch 20/20 loss {result['eval_loss']:.4f} accuracy {result['eval_accuracy']:.3f}")
torch.distributed.barrier()
torch.distributed.destroy_process_group()
