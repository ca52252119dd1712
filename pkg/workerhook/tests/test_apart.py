import importlib.util
import unittest

from cluster import TrainingTestCase, on_demand

PROLOGUE = """\
import torch, torch.distributed as dist
from torch.optim.optimizer import register_optimizer_step_pre_hook
model = torch.nn.Linear(2, 1)
def train(step=None):
    optimizer = torch.optim.SGD(model.parameters(), 0.1)
    for _ in range(3):
        model(torch.ones(2)).sum().backward()
        (step or (lambda optimizer: optimizer.step()))(optimizer)
"""
WARNING = "trainjob-hook: Warning: each of the 2 processes trains its own model"
NOTE = "trainjob-apart/v1\n"


class ApartTest(TrainingTestCase):
    def check(self, script, warnings, message, pods=1, processes=2):
        self.start(script, pods=pods, processes=processes, prologue=PROLOGUE)
        self.expect_success()
        self.assertEqual([pod.log.count(WARNING) for pod in self.pods], [warnings] * pods, self.logs())
        self.assertEqual(self.pods[0].termination_log.read_text(), message, self.logs())
        self.assertNotIn(" is off: ", self.logs())

    def test_no_process_group(self):
        script = """
            train()
            import sys
            assert not sys.modules["torch.optim.optimizer"]._global_optimizer_pre_hooks, "later steps still call the hook"
        """
        self.check(script, warnings=1, message=NOTE, pods=2, processes=1)

    def test_ddp_with_a_hook_of_the_script(self):
        script = """
            steps = []
            register_optimizer_step_pre_hook(lambda *_: steps.append(1))
            dist.init_process_group("gloo")
            model = torch.nn.parallel.DistributedDataParallel(model)
            train()
            assert len(steps) == 3
        """
        self.check(script, warnings=0, message="")

    def test_one_process(self):
        self.check("train()", warnings=0, message="", processes=1)

    def test_inference(self):
        self.check("model(torch.ones(2))", warnings=0, message="")

    @on_demand
    def test_trial_steps_before_the_process_group(self):
        self.check("train(); dist.init_process_group('gloo'); dist.barrier()", warnings=1, message="")

    @on_demand
    def test_compiled_step(self):
        script = "dist.init_process_group('gloo'); train(torch.compile(lambda optimizer: optimizer.step(), backend='eager'))"
        self.check(script, warnings=0, message="")

    def test_crash_replaces_the_note(self):
        script = "import os; train(); assert not os.environ.get('CRASH'), 'second torchrun'"
        self.start(script, pods=1, prologue=PROLOGUE, command=["sh", "-c", 'torchrun "$0" && CRASH=1 torchrun "$0"'])
        self.expect_failure()
        self.expect_result(0, kind="Exception", error="AssertionError: second torchrun")

    @on_demand
    @unittest.skipUnless(importlib.util.find_spec("lightning"), "needs Lightning")
    def test_lightning_without_num_nodes(self):
        script = """
            import lightning
            class Module(lightning.LightningModule):
                def __init__(self):
                    super().__init__()
                    self.model = model
                def training_step(self, batch):
                    return self.model(batch).sum()
                def configure_optimizers(self):
                    return torch.optim.SGD(self.parameters(), 0.1)
            trainer = lightning.Trainer(max_steps=2, logger=False, enable_checkpointing=False)
            trainer.fit(Module(), torch.utils.data.DataLoader(torch.ones(4, 2)))
        """
        self.check(script, warnings=1, message=NOTE, pods=2, processes=1)
