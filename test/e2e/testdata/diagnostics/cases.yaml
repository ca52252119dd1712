# The cases of TestDiagnostics. See diagnosticCase for the fields, and docs/development/testing.md#diagnostics-suite for the results.

# The core cases need only PyTorch and Hydra, so they also run on other versions of PyTorch.

- name: CoreHydraException
  source: https://github.com/openai/mujoco-py/issues/808
  script: hydra
  sample: true
  insert:
    batch: |
      if rank == 3 and step == 3:
          raise ValueError("shard 17 is empty")  # fault
  want: {rank: 3, text: "ValueError: shard 17 is empty"}

- name: CoreCorruptFileInDataLoader
  source: https://github.com/facebookresearch/deit/issues/76
  script: plain
  insert:
    item: |
      if index == 62:
          import gzip
          gzip.decompress(b"<html>")  # fault
  want: {rank: 2, text: Not a gzipped file}

- name: CoreLossIsNaN
  source: https://github.com/Intellindust-AI-Lab/DEIM/issues/96
  script: plain
  insert:
    loop: |
      if rank == 1 and step == 3:
          inputs /= 0
    step: |
      if not loss.isfinite():
          print(f"Loss is {loss}, stopping")
          sys.exit(1)  # fault
  want: {rank: 1, text: "SystemExit: 1"}

- name: CoreSegmentationFault
  source: https://github.com/NVIDIA/Megatron-LM/issues/1880
  script: plain
  insert:
    step: |
      if rank == 2 and step == 3:
          import ctypes
          ctypes.string_at(0)  # fault
  want: {rank: 2, text: SIGSEGV}

- name: CoreStaleLock
  source: https://github.com/pytorch/pytorch/issues/189245
  script: plain
  insert:
    step: |
      if rank == 3 and step == 3:
          open("build.lock", "w").close()
          while os.path.exists("build.lock"): time.sleep(0.1)  # fault
  want: {rank: 3, text: Hang}
  needsHangDetection: true

- name: CoreEvaluatorBesideSubgroup
  source: https://github.com/pytorch/pytorch/issues/81291
  script: plain
  insert:
    end: |
      trainers = dist.new_group([0, 1, 2])
      for _ in range(70 if rank < 3 else 0):
          time.sleep(1)
          dist.all_reduce(torch.ones(1), group=trainers)
      dist.broadcast(model.weight.data, 0)
  needsHangDetection: true

# Plain PyTorch.

- name: DataLoaderWorkerKilled
  source: https://github.com/CompVis/latent-diffusion/issues/76
  script: plain
  insert:
    item: |
      if index == 61:
          time.sleep(5)
          os.kill(os.getpid(), 9)
  want: {rank: 1, text: DataLoader worker, line: enumerate(loader)}

- name: DataLoaderDeadlock
  source: https://github.com/pytorch/pytorch/issues/1355
  script: plain
  command: torchrun --rdzv-backend c10d --rdzv-endpoint $PET_MASTER_ADDR:29400 --rdzv-id 1 train.py
  insert:
    module: |
      import threading
      lock = threading.Lock()
      lock.acquire()
    item: |
      if index == 62:
          lock.acquire()
  want: {rank: 2, text: Hang, line: enumerate(loader)}

- name: LoggedExceptionAndExitCode
  source: https://github.com/Megvii-BaseDetection/YOLOX/issues/468
  script: plain
  insert:
    module: |
      import logging
      def main(train=main):
          try:
              train()
          except Exception:
              logging.exception("Training failed")
              return 1
    step: |
      if rank == 2 and step == 3:
          {}["boxes"]  # fault
  want: {rank: 2, text: "KeyError: 'boxes'"}

- name: BarrierInFinally
  source: https://github.com/pytorch/torchtitan/pull/1342
  script: plain
  insert:
    module: |
      def main(train=main):
          try:
              train()
          finally:
              dist.barrier()
    step: |
      assert (rank, step) != (1, 3), "the batch is empty"  # fault
  want: {rank: 1, text: "AssertionError: the batch is empty"}

- name: UnevenInputsAndEarlyExit
  source: https://github.com/microsoft/PyMarlin/issues/80
  script: plain
  insert:
    loop: |
      if rank == 3 and step == 6:
          break  # fault
  want: {rank: 3}
  # A process that exits with code 0 leaves no report.
  limit: {shows: Only a peer error}

- name: NeverReachesInit
  source: https://github.com/pytorch/pytorch/issues/49846
  script: plain
  insert:
    module: |
      import datetime, functools
      dist.init_process_group = functools.partial(dist.init_process_group, timeout=datetime.timedelta(seconds=60))
    start: |
      if rank == 2:
          os.read(os.pipe()[0], 1)  # fault
  want: {rank: 2, text: Hang}

- name: SlowDownloadBeforeInit
  source: https://github.com/pytorch/pytorch/issues/49846
  script: plain
  processes: 1
  insert:
    start: |
      if rank == 0:
          time.sleep(70)

- name: CompilationOnAllRanks
  source: https://github.com/pytorch/pytorch/issues/108971
  script: plain
  processes: 1
  insert:
    step: |
      if step == 1:
          time.sleep(70)

- name: SlowCheckpointOnOneRank
  source: https://github.com/instructlab/training/pull/566
  script: plain
  insert:
    step: |
      if rank == 0 and step in (3, 6):
          time.sleep(28)

- name: SkippedSamplesWithTracebacks
  source: https://github.com/mlfoundations/open_lm/pull/46
  script: plain
  processes: 1
  sample: true
  insert:
    step: |
      try:
          int("n/a")
      except ValueError:
          import traceback
          traceback.print_exc()

- name: SpawnedDataLoaderWorkers
  source: https://github.com/pytorch/pytorch/issues/139792
  script: plain
  processes: 1
  insert:
    setup: |
      loader.dataset.on_error = sys.exit
      loader.multiprocessing_context = "spawn"

- name: CheckpointOnSignalAndExit
  source: https://github.com/Lightning-AI/pytorch-lightning/issues/1455
  script: plain
  processes: 1
  insert:
    setup: |
      import signal
      def stop(*_):
          data.print_result(model.parameters())
          dist.destroy_process_group()
          raise SystemExit(0)
      signal.signal(signal.SIGUSR1, stop)
    loop: |
      if step == 5:
          signal.raise_signal(signal.SIGUSR1)

# torchrun's less common options.

- name: TorchrunRedirectsAndModule
  source: https://github.com/pytorch/pytorch/issues/60911
  script: plain
  command: torchrun --log-dir /tmp/logs --redirects 3 -m train
  insert:
    step: |
      if rank == 3 and step == 3:
          raise SystemExit("the loss has diverged")  # fault
  want: {rank: 3, text: the loss has diverged}

- name: TorchrunTeeFilterAndRecord
  source: https://github.com/pytorch/pytorch/pull/65041
  script: plain
  command: torchrun --tee 3 --local-ranks-filter 0 --role rank train.py
  insert:
    module: |
      from torch.distributed.elastic.multiprocessing.errors import record
      main = record(main)
    step: |
      if rank == 1 and step == 3:
          inputs.view(5, -1)  # fault
  want: {rank: 1, text: is invalid for input}

- name: LegacyLauncherArgument
  source: https://github.com/skycrapers/TecoGAN-PyTorch/issues/31
  script: plain
  command: python -m torch.distributed.launch train.py
  insert:
    start: |
      import argparse
      parser = argparse.ArgumentParser()
      parser.add_argument("--local_rank")
      parser.parse_args()  # fault
  want: {text: unrecognized arguments}

- name: TorchrunRestartsWorkers
  source: https://github.com/pytorch/pytorch/issues/108158
  script: plain
  processes: 1
  command: torchrun --max-restarts 1 --monitor-interval 1 train.py
  insert:
    start: |
      if os.environ["TORCHELASTIC_RESTART_COUNT"] == "0":
          raise ConnectionError("the storage is not ready")

# Hydra with DistributedDataParallel.

- name: HydraMissingKey
  source: https://github.com/astra-vision/MonoScene/issues/89
  script: hydra
  insert:
    step: |
      if rank == 0 and step == 3:
          print(config.log_interval)  # fault
  want: {rank: 0, text: "Key 'log_interval' is not in struct"}

- name: HydraInstantiation
  source: https://github.com/facebookresearch/sam2/issues/415
  script: hydra
  processes: 1
  command: torchrun train.py model.width=7
  want: {text: the width must be a multiple of 4, line: assert width}

- name: HydraBadOverride
  source: https://github.com/hydra-ecosystem/hydra/issues/2167
  script: hydra
  command: torchrun train.py task=detection
  want: {text: Could not override 'task', line: "    main()"}

- name: HydraValidationOnOneRank
  source: https://github.com/pytorch/pytorch/issues/54059
  script: hydra
  insert:
    end: |
      if rank == 0:
          model.eval()
          model(inputs)  # fault
  want: {rank: 0, text: Hang}

- name: HydraMultirun
  source: https://github.com/ashleve/lightning-hydra-template/issues/194
  script: hydra
  processes: 1
  command: torchrun train.py --multirun lr=0.1,0.01

- name: HydraJoinWithUnevenInputs
  source: https://github.com/pytorch/pytorch/issues/38174
  script: hydra
  processes: 1
  insert:
    end: |
      with model.join():
          for _ in range(1 + 50 * rank):
              time.sleep(1)
              model(inputs).sum().backward()

# Lightning.

- name: LightningOutOfMemory
  source: https://github.com/Lightning-AI/pytorch-lightning/issues/5243
  script: lightning
  processes: 1
  sample: true
  insert:
    step: |
      if self.global_rank == 1 and step == 3:
          torch.empty(2**50)  # fault
  want: {rank: 1, text: allocate memory}

- name: LightningUnusedParameters
  source: https://github.com/chemprop/chemprop/issues/853
  script: lightning
  insert:
    setup: model.head = torch.nn.Linear(2, 2)
  want: {text: parameters that were not used, line: trainer.fit}

- name: LightningLogDirOnOneRank
  source: https://github.com/Lightning-AI/pytorch-lightning/issues/18148
  script: lightning
  insert:
    step: |
      if self.trainer.is_global_zero and step == 3:
          print(self.trainer.log_dir)  # fault
  want: {rank: 0, text: Hang}

- name: LightningLogOnOneRank
  source: https://github.com/Lightning-AI/pytorch-lightning/issues/19106
  script: lightning
  insert:
    step: |
      if self.global_rank == 2 and step == 3:
          self.log("rare_class", 1.0, sync_dist=True)  # fault
  want: {rank: 2, text: Hang}

- name: LightningSlowPrepareData
  source: https://github.com/Lightning-AI/pytorch-lightning/issues/19266
  script: lightning
  processes: 1
  insert:
    setup: model.prepare_data_per_node = False
    methods: |
      def prepare_data(self):
          time.sleep(70)

# The Trainer of transformers.

- name: TransformersTokenOutsideVocabulary
  source: https://github.com/huggingface/transformers/issues/28393
  script: transformers
  insert:
    item: |
      if rank == 3 and self.reads == 9:
          tokens[0] = 99
  want: {rank: 3, text: "IndexError: index out of range", line: trainer.train()}

- name: TransformersShortSample
  source: https://github.com/huggingface/transformers/issues/17875
  script: transformers
  processes: 1
  insert:
    setup: args.dataloader_num_workers = 1
    item: |
      if rank == 1 and self.reads == 10:
          tokens.pop()
  want: {rank: 1, text: expected sequence of length 8, line: trainer.train()}

- name: TransformersStalledStream
  source: https://github.com/mosaicml/streaming/issues/617
  script: transformers
  processes: 1
  insert:
    item: |
      if rank == 1 and self.reads == 13:
          os.read(os.pipe()[0], 1)  # fault
  want: {rank: 1, text: Hang}

- name: TransformersEvaluationOnOneRank
  source: https://github.com/huggingface/transformers/issues/31532
  script: transformers
  insert:
    end: |
      if trainer.is_world_process_zero():
          trainer.evaluate()  # fault
  want: {rank: 0, text: Hang}

- name: TransformersMainProcessFirst
  source: https://github.com/huggingface/transformers/issues/18054
  script: transformers
  processes: 1
  insert:
    setup: |
      with args.main_process_first(local=False):
          time.sleep(28 if rank == 0 else 0)

# accelerate.

- name: AccelerateShapeMismatch
  source: https://github.com/huggingface/trl/issues/567
  script: accelerate
  insert:
    step: |
      if accelerator.process_index == 2 and step == 3:
          inputs = inputs[:, :7]
  want: {rank: 2, text: shapes cannot be multiplied, line: model(inputs)}

- name: AccelerateGatherOnOneRank
  source: https://github.com/huggingface/accelerate/issues/2785
  script: accelerate
  insert:
    step: |
      if accelerator.is_main_process and step == 3:
          accelerator.gather_for_metrics(labels)  # fault
  want: {rank: 0, text: Hang}

- name: AccelerateEarlyStopOnOneRank
  source: https://github.com/huggingface/accelerate/pull/1940
  script: accelerate
  insert:
    step: |
      if accelerator.process_index == 1 and step == 3:
          break
  want: {rank: 1, text: Hang, line: wait_for_everyone}

- name: AccelerateRetryAfterOutOfMemory
  source: https://github.com/huggingface/accelerate/pull/4013
  script: accelerate
  processes: 1
  insert:
    step: |
      if batch_size > 2:
          torch.empty(2**50)

- name: AccelerateUploadAfterOthersExit
  source: https://github.com/huggingface/transformers/issues/15538
  script: accelerate
  processes: 1
  insert:
    end: |
      if accelerator.is_main_process:
          time.sleep(70)

# FSDP2.

- name: FSDP2MixedTensors
  source: https://github.com/pytorch/pytorch/issues/156535
  script: fsdp2
  insert:
    forward: hidden = hidden @ block.weight
  want: {text: mixed torch.Tensor and DTensor, line: "@ block.weight"}

- name: FSDP2FullTensorOnOneRank
  source: https://github.com/pytorch/pytorch/issues/148756
  script: fsdp2
  insert:
    step: |
      if rank == 0 and step == 3:
          print(model.blocks[0].weight.full_tensor())  # fault
      dist.barrier()
  want: {rank: 0, text: Hang}

- name: FSDP2MissingCheckpointDirectory
  source: https://github.com/mbzuai-oryx/Video-ChatGPT/issues/106
  script: fsdp2
  processes: 1
  insert:
    step: |
      state = {name: value.full_tensor() for name, value in model.state_dict().items()}
      if rank == 0 and step == 3:
          torch.save(state, "checkpoints/3/model.pt")  # fault
  want: {rank: 0, text: Parent directory}

- name: FSDP2AsynchronousCheckpoint
  source: https://github.com/pytorch/pytorch/pull/147039
  script: fsdp2
  processes: 1
  insert:
    step: |
      import torch.distributed.checkpoint as dcp
      class SlowWriter(dcp.FileSystemWriter):
          def write_data(self, *args):
              time.sleep(60 * rank)
              return super().write_data(*args)
      if step == 0:
          saved = dcp.async_save(model.state_dict(), storage_writer=SlowWriter("checkpoint"), process_group=dist.new_group())
      time.sleep(8)
      if step == 7:
          saved.result()

# An imitation of NCCL.

- name: NCCLWatchdogAbort
  source: https://github.com/pytorch/pytorch/issues/126544
  script: plain
  insert:
    module: import fake_nccl
    step: |
      if rank == 3 and step == 3:
          fake_nccl.abort("CUDA error: an illegal memory access was encountered")  # fault
  want: {rank: 3, text: illegal memory access}
  # If the other pod exits first, the Job can delete this one with its log.
  limit: {shows: Only a peer error, race: true}

- name: NCCLExtraCollective
  source: https://github.com/pytorch/audio/issues/3749
  script: plain
  sample: true
  insert:
    module: import fake_nccl
    setup: optimizer = torch.optim.SGD(model.parameters())
    end: |
      if rank == 2:
          dist.all_reduce(torch.ones(1))  # fault
          torch.cpu.synchronize()
      dist.barrier()
  want: {rank: 2, text: Hang}

- name: NCCLDestroyInFinally
  source: https://github.com/pytorch/torchtitan/pull/1342
  script: plain
  command: env FAKE_BACKEND=nccl2 torchrun train.py
  insert:
    module: |
      import fake_nccl
      def main(train=main):
          try:
              train()
          finally:
              dist.destroy_process_group()
    step: |
      assert (rank, step) != (3, 3), "the batch is empty"  # fault
  want: {rank: 3, text: "AssertionError: the batch is empty"}

- name: NCCLTimeoutBeforeTheDeadline
  source: https://github.com/instructlab/training/pull/566
  script: plain
  command: env FAKE_TIMEOUT_SECONDS=36 torchrun train.py
  insert:
    module: import fake_nccl
    step: |
      if rank == 0 and step == 3:
          time.sleep(3600)  # fault
  want: {rank: 0, text: Hang}

- name: NCCLPauseWithFinishedCollective
  source: https://github.com/pytorch/pytorch/issues/108971
  script: plain
  processes: 1
  insert:
    module: import fake_nccl
    step: |
      if step == 3:
          dist.all_reduce(torch.ones(1))
          time.sleep(70)

- name: FlightRecorderTurnedOff
  source: https://github.com/instructlab/training/pull/566
  script: plain
  processes: 1
  command: env TORCH_FR_BUFFER_SIZE=0 torchrun train.py
  insert:
    step: |
      if rank == 0 and step == 3:
          time.sleep(70)

- name: CaughtExitOfALibrary
  source: https://github.com/pytorch/pytorch/pull/119697
  script: plain
  processes: 1
  insert:
    start: |
      import argparse
      try:
          argparse.ArgumentParser().parse_args(["--unknown"])
      except SystemExit as error:
          assert error.code == 2

# Cleanup, checkpoints, and less common ways to communicate or wait.

- name: SkipsBatchOnOneRank
  source: https://github.com/NVIDIA-NeMo/Automodel/pull/2468
  script: accelerate
  insert:
    step: |
      if accelerator.process_index == 2 and step == 3:
          inputs = inputs / 0
      if not inputs.isfinite().all():
          continue
  want: {rank: 2, text: Hang, line: wait_for_everyone}

- name: PrefetchThreadDies
  source: https://github.com/RadarML/red-rover/issues/23
  script: plain
  insert:
    module: |
      import json, queue, threading
      def prefetch(loader):
          batches = queue.Queue(2)
          def produce():
              for index, batch in enumerate(loader):
                  json.loads("" if (rank, index) == (1, 4) else "{}")
                  batches.put(batch)
              batches.put(None)
          threading.Thread(target=produce, daemon=True).start()
          while (batch := batches.get()) is not None:  # fault
              yield batch
    setup: loader = prefetch(loader)
  want: {rank: 1, text: Hang}

- name: StorageResetsConnection
  source: https://github.com/Megvii-BaseDetection/YOLOX/issues/1249
  script: hydra
  insert:
    batch: |
      if rank == 2 and step == 3:
          import socket, struct, threading, urllib.request
          server = socket.create_server(("127.0.0.1", 0))
          def reset():
              connection, _ = server.accept()
              connection.recv(4096)
              connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
              connection.close()
          threading.Thread(target=reset).start()
          urllib.request.urlopen(f"http://127.0.0.1:{server.getsockname()[1]}/shard-17.tar")  # fault
  want: {rank: 2, text: ConnectionResetError}

- name: DistributedCheckpointDiskFull
  source: https://github.com/ByteDance-Seed/VeOmni/pull/1181
  script: fsdp2
  processes: 1
  insert:
    step: |
      if step == 3:
          import torch.distributed.checkpoint as dcp
          if rank == 1:
              os.makedirs("checkpoint", exist_ok=True)
              os.symlink("/dev/full", "checkpoint/__1_0.distcp")
          dcp.save(model.state_dict(), checkpoint_id="checkpoint")  # fault
  want: {rank: 1, text: No space left}

- name: LightningSaveOnRankZero
  source: https://github.com/Lightning-AI/pytorch-lightning/issues/19045
  script: lightning
  insert:
    methods: |
      def on_train_batch_end(self, outputs, batch, step):
          if self.trainer.is_global_zero and step == 3:
              self.trainer.save_checkpoint("latest.ckpt")  # fault
  want: {rank: 0, text: Hang}

- name: TransformersResumeWithoutSharedDisk
  source: https://github.com/axolotl-ai-cloud/axolotl/issues/884
  script: transformers
  processes: 1
  insert:
    setup: args.output_dir = f"disk{rank}"
    end: |
      trainer.args.num_train_epochs = 2
      trainer.train(resume_from_checkpoint=f"disk{rank}/checkpoint-16")  # fault
  want: {rank: 1, text: checkpoint}

- name: HybridShardingStalledSubprocess
  source: https://github.com/pytorch/torchtitan/issues/3065
  script: fsdp2
  insert:
    step: |
      if step == 0:
          mesh = dist.init_device_mesh("cpu", (2, 2), mesh_dim_names=("replicate", "shard"))
          model = Model()
          for module in *model.blocks, model:
              fully_shard(module, mesh=mesh)
          optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
      if rank == 3 and step == 4:
          import subprocess
          subprocess.run(["sleep", "3600"], check=True)  # fault
  want: {rank: 3, text: Hang}

- name: FSDP2SkipsLayerOnOneRank
  source: https://github.com/pytorch/torchtitan/pull/4777
  script: fsdp2
  insert:
    forward: |
      if rank == 1 and step == 3:
          break
  want: {rank: 1, text: Hang, line: .backward()}

- name: RegularExpressionBacktracks
  source: https://github.com/python/cpython/issues/125814
  script: plain
  insert:
    step: |
      import re
      completion = "a" * 60 + "!" if (rank, step) == (2, 3) else "the answer"
      reward = bool(re.match(r"^(\w+\s?)+$", completion))  # fault
  want: {rank: 2, text: Hang}
  # A process that holds the GIL cannot report its line.
  limit: {shows: A hang without a line}

- name: TruncatedMemoryMap
  source: https://github.com/clemsgrs/slide2vec/pull/22
  script: hydra
  processes: 1
  insert:
    batch: |
      import numpy
      tokens = numpy.memmap(f"tokens{rank}.bin", mode="w+", shape=(1 << 16,))
      if rank == 1 and step == 3:
          os.truncate("tokens1.bin", 0)
      tokens[8192:].sum()  # fault
  want: {rank: 1, text: SIGBUS}

- name: PrintsErrorCleansUpAndExits
  source: https://github.com/wandb/examples/issues/88
  script: plain
  insert:
    module: |
      def main(train=main):
          try:
              train()
          except Exception as error:
              print(f"Training failed: {error}")
              sys.exit(1)
          finally:
              dist.destroy_process_group()
              if rank == 0:
                  time.sleep(15)  # wandb.finish()
    step: |
      if rank == 0 and step == 3:
          print(loss.numpy())  # fault
  want: {rank: 0, text: "Can't call numpy()"}

- name: LightningStepReturnsNone
  source: https://github.com/Lightning-AI/pytorch-lightning/pull/5359
  script: lightning
  processes: 1
  insert:
    step: |
      if self.global_rank == 1 and step == 3:
          return None
  want: {rank: 1, text: returning None, line: trainer.fit}

- name: PointToPointBesideBarrier
  script: plain
  insert:
    end: |
      # Two pipeline stages generate samples while the other replica waits.
      token = torch.zeros(1)
      for _ in range(60 if rank < 2 else 0):
          time.sleep(1)
          dist.send(token, 1) if rank == 0 else dist.recv(token, 0)
      dist.barrier()

- name: SecondProcessGroup
  script: plain
  processes: 1
  insert:
    end: |
      dist.barrier()
      dist.destroy_process_group()
      dist.init_process_group("gloo", init_method="file:///shared/stage2", rank=rank, world_size=2)
      for _ in range(7):
          time.sleep(8 * rank)
          dist.all_reduce(model.weight.data)

- name: AlarmsPoolsAndThreadExits
  script: hydra
  processes: 1
  insert:
    end: |
      import logging, multiprocessing, signal, sys, threading
      def timeout(*_):
          raise TimeoutError("the reward function timed out")
      signal.signal(signal.SIGALRM, timeout)
      signal.alarm(1)
      try:
          time.sleep(100)
      except TimeoutError:
          logging.exception("Skipping the sample")
      for target, args in (sys.exit, [3]), (os._exit, [4]), (os.abort, []):
          sandbox = multiprocessing.Process(target=target, args=args)
          sandbox.start()
          sandbox.join()
          model.module.layers[0].bias.data += sandbox.exitcode
      threading.Thread(target=sys.exit, args=[1]).start()
      # Wait for the uploads.
      for thread in threading.enumerate():
          if thread is not threading.current_thread():
              thread.join()

- name: CaughtTimeoutOnSideGroup
  script: plain
  processes: 1
  insert:
    end: |
      import datetime
      metrics = dist.new_group(timeout=datetime.timedelta(seconds=5))
      if rank == 0:
          try:
              dist.all_reduce(torch.ones(1), group=metrics)
          except RuntimeError as error:
              print("Skipping the metrics:", error)
      dist.barrier()
      time.sleep(58)  # Each rank evaluates its shard.
      dist.barrier()

- name: UnevenEvaluation
  script: accelerate
  processes: 1
  insert:
    step: |
      if step == 3:
          # Both ranks generate for longer than the deadline, and one waits only 15 seconds for the other.
          time.sleep(45 + 15 * accelerator.process_index)
          accelerator.gather_for_metrics(labels)

- name: SlowCleanupUnderHydra
  script: hydra
  insert:
    step: |
      try:
          assert (rank, step) != (0, 3), "the batch is empty"  # fault
      except Exception:
          dist.destroy_process_group()
          time.sleep(3)
          raise
  want: {rank: 0, text: the batch is empty}

- name: ShortCleanupInFinally
  script: plain
  insert:
    module: |
      def main(train=main):
          try:
              train()
          finally:
              dist.destroy_process_group()
              if rank == 0:
                  time.sleep(3)
    step: |
      assert (rank, step) != (0, 3), "the batch is empty"  # fault
  want: {rank: 0, text: the batch is empty}

- name: MonitoredBarrier
  script: plain
  insert:
    step: |
      import datetime
      if rank == 2 and step == 3:
          time.sleep(3600)  # fault
      dist.monitored_barrier(timeout=datetime.timedelta(seconds=30), wait_all_ranks=True)
  want: {rank: 2}

- name: OwnStepTimeout
  script: plain
  processes: 1
  insert:
    step: |
      import datetime
      if rank == 1 and step == 3:
          time.sleep(3600)  # fault
      dist.barrier(async_op=True).wait(datetime.timedelta(seconds=33))
  want: {rank: 1}

- name: GatherWithShortLastBatch
  script: plain
  insert:
    end: |
      predictions = torch.zeros(2 if rank == 3 else 4)
      dist.all_gather([torch.zeros_like(predictions) for _ in range(4)], predictions)  # fault
      dist.barrier()
  want: {rank: 3}

- name: OneRankSharesItsError
  script: plain
  insert:
    step: |
      failed = torch.tensor(float((rank, step) == (2, 3)))
      dist.all_reduce(failed)
      assert (rank, step) != (2, 3), "the batch is empty"  # fault
      if failed:
          raise RuntimeError("another rank has failed")
  want: {rank: 2, text: the batch is empty}

- name: DownloadBeforeMonitoredBarrier
  script: plain
  processes: 1
  insert:
    setup: |
      if rank == 0:
          time.sleep(65)
      dist.monitored_barrier()

- name: EarlyStoppingWithSlowCleanup
  script: plain
  processes: 1
  insert:
    end: |
      try:
          raise StopIteration("the loss has converged")
      except StopIteration:
          data.print_result(model.parameters())
          dist.barrier()
          dist.destroy_process_group()
          time.sleep(5)
          return

- name: NewProcessGroupAfterAnError
  script: plain
  processes: 1
  insert:
    setup: |
      try:
          raise MemoryError("the batch is too large")
      except MemoryError:
          dist.barrier()
          dist.destroy_process_group()
          time.sleep(2)
          dist.init_process_group("gloo", init_method=f"file://{os.getcwd()}/retry", rank=rank, world_size=2)

- name: NoCheckpointToResumeFrom
  script: plain
  processes: 1
  insert:
    setup: |
      import traceback, torch.distributed.checkpoint as dcp
      try:
          dcp.load(model.state_dict(), checkpoint_id="checkpoint")
      except dcp.CheckpointException:
          traceback.print_exc()

# Errors that are wrapped or handled, and long local work.

- name: LightningCheckpointOnException
  source: https://github.com/Lightning-AI/pytorch-lightning/issues/20187
  script: lightning
  insert:
    methods: |
      def configure_callbacks(self):
          return lightning.pytorch.callbacks.OnExceptionCheckpoint("checkpoints")
    step: |
      if self.global_rank == 2 and step == 3:
          labels[0] = 5
  want: {rank: 2, text: Target 5 is out of bounds, line: cross_entropy}

- name: TransformersTensorInState
  source: https://github.com/huggingface/transformers/issues/30038
  script: transformers
  processes: 1
  insert:
    setup: |
      args.save_steps, args.logging_steps = 4, 2
      class Trainer(transformers.Trainer):
          def log(self, logs, *rest):
              super().log({**logs, "aux_loss": torch.ones(())}, *rest)
      Trainer(model, args, train_dataset=Texts()).train()  # fault
  want: {rank: 0, text: not JSON serializable}

- name: AccelerateRewardPoolFails
  source: https://github.com/huggingface/trl/issues/4130
  script: accelerate
  insert:
    step: |
      import asyncio
      async def reward(i):
          response = "N/A" if (accelerator.process_index, step, i) == (3, 3, 1) else "1"
          return float(response)  # fault
      async def rewards():
          async with asyncio.TaskGroup() as group:
              return [group.create_task(reward(i)) for i in range(4)]
      asyncio.run(rewards())
  want: {rank: 3, text: could not convert string to float}

- name: FSDP2RecomputedRouting
  source: https://github.com/pytorch/torchtitan/issues/1117
  script: fsdp2
  insert:
    forward: |
      from torch.utils.checkpoint import checkpoint
      def expert(x, routed=iter([3, 2 if rank == 1 and step == 3 else 3])):
          return x[:next(routed)].sin().sum()
      hidden = hidden + checkpoint(expert, hidden, use_reentrant=False)
  want: {rank: 1, text: Recomputed values, line: .backward()}

- name: DDPDifferentHead
  source: https://github.com/pytorch/pytorch/issues/102438
  script: plain
  insert:
    setup: |
      classes_in_shard = 3 if rank == 2 else 2
      model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(8, classes_in_shard))  # fault
  want: {rank: 2, text: not to match}

- name: HydraShardRunsOut
  source: https://github.com/Lightning-AI/lit-llama/issues/465
  script: hydra
  insert:
    batch: |
      def packed(files):
          while True:
              yield next(files)  # fault
      next(packed(iter([] if rank == 1 and step == 3 else ["a.bin"])))
  want: {rank: 1, text: StopIteration}

- name: HydraLeftoverDebugger
  source: https://github.com/ActiveVisionLab/nope-nerf/issues/23
  script: hydra
  insert:
    batch: |
      if rank == 3 and step == 3:
          breakpoint()
  want: {rank: 3, text: BdbQuit, line: default_collate}

- name: RecursiveRetryInDataset
  source: https://github.com/OpenFirework/pytorch_solov2/issues/1
  script: plain
  insert:
    item: |
      if rank == 2 and index > 60:
          try:
              open(f"/mnt/images/{index}.jpg")
          except OSError:
              return self.__getitem__(index + 1)  # fault
  want: {rank: 2, text: RecursionError}

- name: RanksTakeTurns
  script: fsdp2
  insert:
    step: |
      for turn in range(3 if step == 3 else 0):
          if rank == turn:
              time.sleep(27)
          dist.barrier()

- name: LocalStepsWithNoSync
  script: hydra
  processes: 1
  insert:
    end: |
      with model.no_sync():
          for i in range(50 + 25 * rank):
              model.module(load_batch(i)[0]).sum().backward()
              time.sleep(1)
      model(load_batch(0)[0]).sum().backward()
      optimizer.step()

- name: CrashingSandboxes
  script: plain
  processes: 1
  insert:
    loop: |
      import multiprocessing, pickle, copy
      program = ["import ctypes; ctypes.string_at(0)", "exit(3)", "import os; os._exit(4)", "1/0",
                 "raise SystemExit('no')", "import os; os.abort()", "import sys; sys.exit()", "quit(5)"][step % 8]
      child = multiprocessing.Process(target=exec, args=(program, {}))
      child.start()
      child.join()
      inputs += child.exitcode / 10
    end: |
      child = multiprocessing.get_context("spawn").Process(target=sys.exit, args=(7,))
      child.start()
      child.join()
      model.bias.data += child.exitcode + copy.deepcopy(SystemExit(2)).code + pickle.loads(pickle.dumps(SystemExit(3))).code

- name: LightningPrunedTrial
  script: lightning
  processes: 1
  insert:
    step: |
      if getattr(self, "pruned", False) and step == 3:
          raise KeyboardInterrupt
    setup: |
      trial = Classifier()
      trial.pruned = True
      samples = torch.utils.data.DataLoader([data.sample(i) for i in range(32)])
      try:
          lightning.Trainer(accelerator="cpu", strategy="ddp", devices=1, num_nodes=2, max_epochs=1).fit(trial, samples)
      except SystemExit:
          import traceback
          traceback.print_exc()
          time.sleep(50)

- name: HandledErrorOnSibling
  script: plain
  insert:
    step: |
      if rank == 2 and step == 0:
          print(f"[rank{rank}] skipping a batch: CUDA error: out of memory", flush=True)
      time.sleep(4)
      if rank == 3 and step == 4:
          print("Loss is nan, stopping", flush=True)
          sys.exit(1)  # fault
  want: {rank: 3, text: "SystemExit: 1"}

- name: LoggedExceptionGroup
  script: plain
  processes: 1
  insert:
    step: |
      import asyncio, traceback
      async def reward():
          return float("N/A" if step == 3 else "1")
      async def rewards():
          async with asyncio.TaskGroup() as group:
              group.create_task(reward())
      try:
          asyncio.run(rewards())
      except* ValueError:
          traceback.print_exc()

# The documented exceptions, which do not count.

- name: TorchrunNoPython
  exception: the option does not load the hook
  script: plain
  processes: 1
  command: torchrun --no-python python train.py
  insert:
    step: assert (rank, step) != (1, 3), "the batch is empty"
  want: {text: the batch is empty}

- name: TorchrunRunPath
  exception: the option does not load the hook
  script: plain
  processes: 1
  command: env PYTHONPATH=. torchrun --run-path train.py
  insert:
    setup: loader.num_workers = 0
    step: assert (rank, step) != (1, 3), "the batch is empty"
  want: {text: the batch is empty}

- name: DefaultForPythonExec
  exception: the hook sets PYTHON_EXEC
  script: plain
  processes: 1
  command: ${PYTHON_EXEC:-.venv/bin/python} -m torch.distributed.run train.py
  insert:
    module: import only_in_the_virtual_environment
  want: {text: TRAINJOB_WORKER_HOOK=Disabled}

- name: CheckpointLongerThanTheDeadline
  exception: no rank advances for the whole deadline
  script: plain
  processes: 1
  insert:
    step: |
      if rank == 0 and step == 3:
          time.sleep(120)
  want: {text: Hang at}

- name: OverlappedAllReduce
  exception: no rank advances for the whole deadline
  script: plain
  processes: 1
  insert:
    end: |
      # Local SGD: the outer all_reduce overlaps with local steps, and no process ever blocks for long.
      outer = model.weight.data.clone()
      for local_step in range(62):
          if local_step == 58 * rank:
              work = dist.all_reduce(outer, async_op=True)
          model(inputs).sum().backward()
          time.sleep(1)
      work.wait()
      model.weight.data = outer
  want: {text: Hang at}
