package framework

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// Fine-tuning methods.
const (
	tuneFull  = "full"
	tuneLoRA  = "lora"
	tuneQLoRA = "qlora"
)

// Suffixes that identify the topology in a torchtune config name.
const (
	singleDevice = "_single_device"
	singleNode   = ""
	multiNode    = "_multinode"
)

// torchtuneConfigs lists the configs that torchtune ships for each supported model.
var torchtuneConfigs = map[string][]string{
	"llama3_2/1B":  {tuneFull + singleDevice, tuneFull, tuneLoRA + singleDevice, tuneLoRA, tuneQLoRA + singleDevice},
	"llama3_2/3B":  {tuneFull + singleDevice, tuneFull, tuneLoRA + singleDevice, tuneLoRA, tuneQLoRA + singleDevice},
	"llama3_3/70B": {tuneFull, tuneFull + multiNode, tuneLoRA, tuneQLoRA},
	"qwen2_5/1.5B": {tuneFull + singleDevice, tuneFull, tuneLoRA + singleDevice, tuneLoRA},
}

// Config overrides that select the fine-tuning method.
const (
	settingAdapters = "model.lora_attn_modules"
	settingQuantize = "model.quantize_base"
	settingDoRA     = "model.use_dora"
)

// runtimeSettings are the overrides that only the runtime can set, because they depend on its volumes.
var runtimeSettings = []string{"output_dir", "tokenizer.path", "tokenizer.merges_file", "checkpointer.checkpoint_dir"}

// tuning combines a fine-tuning method with a topology.
type tuning struct{ method, topology string }

func (t tuning) String() string { return t.method + t.topology }

// recipe returns the name of the torchtune recipe. LoRA and QLoRA use the same recipe.
func (t tuning) recipe() string {
	method := t.method
	if method == tuneQLoRA {
		method = tuneLoRA
	}
	if t.topology == singleDevice {
		return method + "_finetune_single_device"
	}
	return method + "_finetune_distributed"
}

// isTorchtuneCommand reports whether the training container runs `tune run`.
func isTorchtuneCommand(in Input) bool {
	return len(in.Node.Command) >= 2 && in.Node.Command[0] == "tune" && in.Node.Command[1] == "run"
}

// needsRecipe reports whether the controller must select the recipe and the config. This is the case if the
// command is just `tune run`, optionally followed by overrides.
func needsRecipe(in Input) bool {
	if !isTorchtuneCommand(in) || len(in.Node.Command) > 2 {
		return false
	}
	return len(in.Node.Args) == 0 || isOverride(in.Node.Args[0])
}

// isOverride reports whether an argument is a config override: key=value or ~key.
func isOverride(arg string) bool {
	return !strings.HasPrefix(arg, "-") && (strings.Contains(arg, "=") || strings.HasPrefix(arg, "~"))
}

// torchtuneCommand returns the arguments of `tune run`: the rendezvous endpoint, the recipe, the
// config and the runtime's overrides.
func torchtuneCommand(in Input) ([]string, field.ErrorList) {
	errs := checkSettings(in)
	model := torchtuneModel(in.RuntimeName)
	if _, found := torchtuneConfigs[model]; !found {
		return nil, append(errs, field.Invalid(field.NewPath("spec", "runtimeRef", "name"), in.RuntimeName, fmt.Sprintf(
			"must have the form torchtune-MODEL-SIZE with a supported model (%s), "+
				"unless spec.trainer.command specifies the recipe and config",
			strings.Join(torchtuneModels(), ", "))))
	}
	selected := tuningFor(in)
	errs = append(errs, checkTuning(in, model, selected)...)

	var command []string
	if selected.topology != singleDevice {
		command = append(command, "--rdzv_endpoint="+rendezvousEndpoint(in))
	}
	command = append(command, selected.recipe(), "--config", fmt.Sprintf("%s_%s", model, selected))
	given := sets.New(in.Node.Args...)
	for _, arg := range in.RuntimeCommand {
		if key, _, _ := strings.Cut(arg, "="); slices.Contains(runtimeSettings, key) && !given.Has(arg) {
			command = append(command, arg)
		}
	}
	return command, errs
}

// torchtuneModel converts a runtime name, such as torchtune-llama3.2-1b, to a torchtune model name, such as llama3_2/1B.
func torchtuneModel(runtime string) string {
	parts := strings.Split(runtime, "-")
	if len(parts) != 3 {
		return ""
	}
	return strings.ReplaceAll(parts[1], ".", "_") + "/" + strings.ToUpper(parts[2])
}

// torchtuneModels lists the supported models as they appear in runtime names.
func torchtuneModels() []string {
	names := slices.Sorted(maps.Keys(torchtuneConfigs))
	for i, name := range names {
		family, size, _ := strings.Cut(name, "/")
		names[i] = strings.ReplaceAll(family, "_", ".") + "-" + strings.ToLower(size)
	}
	return names
}

// tuningFor derives the fine-tuning method and topology from the arguments and the number of devices.
func tuningFor(in Input) tuning {
	selected := tuning{method: tuneFull, topology: singleNode}
	switch {
	case overrideEnabled(in, settingQuantize) && !overrideEnabled(in, settingDoRA):
		selected.method = tuneQLoRA
	case overrideEnabled(in, settingAdapters):
		selected.method = tuneLoRA
	}
	switch {
	case in.Nodes > 1:
		selected.topology = multiNode
	case torchProcesses(in) == "1" || nodeGPUs(in) == 1:
		selected.topology = singleDevice
	}
	return selected
}

// overrideEnabled reports whether an argument enables the named config option.
func overrideEnabled(in Input, name string) bool {
	return slices.ContainsFunc(in.Node.Args, func(arg string) bool {
		key, value, _ := strings.Cut(arg, "=")
		return key == name && !strings.EqualFold(value, "false")
	})
}

// checkTuning rejects a combination of method and topology for which torchtune provides no config.
func checkTuning(in Input, model string, selected tuning) field.ErrorList {
	configs := torchtuneConfigs[model]
	has := func(method, topology string) bool { return slices.Contains(configs, method+topology) }
	args := field.NewPath("spec", "trainer", "args")
	switch {
	case has(selected.method, selected.topology):
		return nil
	case selected.topology == multiNode && has(tuneFull, multiNode):
		return field.ErrorList{field.Invalid(nodesPath(in), in.Nodes, fmt.Sprintf(
			"torchtune supports LoRA and QLoRA for %s only on a single node: set numNodes to 1, or remove %s and %s from spec.trainer.args",
			model, settingAdapters, settingQuantize))}
	case selected.topology == multiNode:
		return field.ErrorList{field.Invalid(nodesPath(in), in.Nodes, fmt.Sprintf(
			"must be 1 because torchtune has no multi-node config for %s", model))}
	case selected.topology == singleDevice && has(selected.method, singleNode):
		path, value := devicesPerNode(in)
		return field.ErrorList{field.Invalid(path, value, fmt.Sprintf(
			"torchtune has no single-device %s config for %s: request more GPUs and omit numProcPerNode", selected.method, model))}
	case selected.topology == singleNode && has(selected.method, singleDevice):
		path, value := devicesPerNode(in)
		return field.ErrorList{field.Invalid(path, value, fmt.Sprintf(
			"torchtune has only a single-device %s config for %s: request one GPU, or set numProcPerNode to 1", selected.method, model))}
	default:
		return field.ErrorList{field.Invalid(args, settingQuantize, fmt.Sprintf(
			"torchtune has no %s config for %s: remove the argument", selected.method, model))}
	}
}

// nodesPath returns the path of the field that sets the number of training nodes.
func nodesPath(in Input) *field.Path {
	if in.Trainer != nil && in.Trainer.NumNodes != nil {
		return field.NewPath("spec", "trainer", "numNodes")
	}
	return policyPath().Child("numNodes")
}

// devicesPerNode returns the path and value of the field that sets the number of devices per node.
func devicesPerNode(in Input) (*field.Path, string) {
	trainerPath := field.NewPath("spec", "trainer")
	if in.Trainer != nil && in.Trainer.NumProcPerNode != nil {
		return trainerPath.Child("numProcPerNode"), torchProcesses(in)
	}
	return trainerPath.Child("resourcesPerNode"), fmt.Sprintf("%d GPUs", nodeGPUs(in))
}

// checkSettings rejects arguments that override runtimeSettings.
func checkSettings(in Input) field.ErrorList {
	if in.Trainer == nil {
		return nil
	}
	var errs field.ErrorList
	for i, arg := range in.Trainer.Args {
		if key, _, _ := strings.Cut(strings.TrimPrefix(arg, "~"), "="); slices.Contains(runtimeSettings, key) {
			errs = append(errs, field.Invalid(field.NewPath("spec", "trainer", "args").Index(i), arg,
				key+" is set by the runtime and may not be overridden: remove the argument, or use another runtime"))
		}
	}
	return errs
}

// checkLocalRendezvous rejects a multi-node TrainJob whose torchtune command sets a rendezvous endpoint on
// localhost.
func checkLocalRendezvous(in Input) field.ErrorList {
	if in.Nodes <= 1 || !isTorchtuneCommand(in) {
		return nil
	}
	for i, arg := range in.Node.Command {
		key, endpoint, found := strings.Cut(strings.ReplaceAll(arg, "-", "_"), "=")
		if !found && i+1 < len(in.Node.Command) {
			endpoint = in.Node.Command[i+1]
		}
		host, _, _ := strings.Cut(endpoint, ":")
		if key == "__rdzv_endpoint" && (host == "localhost" || host == "127.0.0.1") {
			return field.ErrorList{field.Invalid(nodesPath(in), in.Nodes, fmt.Sprintf(
				"the command of container %s sets the rendezvous endpoint to %s, which other nodes cannot reach: "+
					"set numNodes to 1, or set spec.trainer.command to [tune, run] to use the default endpoint",
				trainer.ContainerNode, host))}
		}
	}
	return nil
}
