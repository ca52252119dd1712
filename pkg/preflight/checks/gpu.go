package checks

import (
	"context"
	"encoding/csv"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/trainjob/controller/pkg/preflight/report"
)

const (
	hintDriverCapabilities = "set NVIDIA_DRIVER_CAPABILITIES=compute,utility on the container"
	hintCordon             = "cordon the node and check its kernel log for Xid errors"
	hintRuntime            = "check that the pod uses the NVIDIA container runtime (runtimeClassName), and that the node's driver is loaded"

	reasonNoGPU      = "NoGPU"
	gpuDeviceFiles   = "/dev/nvidia[0-9]*"
	fieldVolatileECC = "ecc.errors.uncorrected.volatile.total"

	// minHangTimeout is the minimum time to wait for nvidia-smi before reporting a node fault. The command can be slow on
	// a healthy node.
	minHangTimeout = time.Minute
)

// gpu checks that the allocated NVIDIA GPUs are present and healthy.
func (c *checker) gpu(ctx context.Context) report.Result {
	if c.GPUCount == 0 {
		return skip(reasonNoGPU, "the container requests no GPUs")
	}

	gpus := c.allocation()
	if gpus.isAmbiguous() {
		return errorResult("GPUsNotIsolated", "the GPUs were not tested, because the container also has access to the GPUs of other pods",
			"do not run the container as privileged, or request all GPUs of the node")
	}

	list := c.runTool(ctx, c.Environ, "nvidia-smi", "-L")

	// selector restricts nvidia-smi and dcgmi to the container's own GPUs.
	var selector []string
	if gpus.seesOtherGPUs {
		lines, indexes := gpus.selectOwn(list.stdout)
		selector = []string{"-i", strings.Join(indexes, ",")}
		if len(indexes) > 0 {
			list = toolResult{stdout: lines} // Errors may be about another pod's GPU. A missing GPU is detected by the count.
		}
	}

	found := countGPUs(list.stdout)
	c.mig = strings.Contains(list.stdout, "MIG-")

	res, failed := c.classifySMIError(list)
	// Some images contain nvidia-smi, which fails on a node without NVIDIA GPUs. A claim may be for another vendor's GPUs.
	claimsNVIDIA := c.ClaimedGPUs > 0 && !failed
	switch {
	case found+gpus.expected+gpus.distinct == 0 && !claimsNVIDIA:
		return skip(reasonNoGPU, "the container has no NVIDIA GPUs")
	case res.Status == report.StatusError && c.countFiles(gpuDeviceFiles) == 0 && gpus.expected > 0:
		return fail(report.Reschedule, report.ScopeUnknown, "GPUCountTooLow",
			fmt.Sprintf("found no GPU device files, but expected %d GPUs; %s", gpus.expected, res.Message), hintRuntime)
	case failed:
		return res
	}

	res, failed = gpus.checkCount(found, c.ClaimedGPUs)
	if !failed {
		res = c.diagnoseGPUs(ctx, found, selector)
	}
	res.Metrics.GPUs = found
	return res
}

// diagnoseGPUs checks the health of the GPUs that were found.
func (c *checker) diagnoseGPUs(ctx context.Context, found int, selector []string) report.Result {
	res := c.gpuHealth(ctx, found, selector)
	if res.Status == report.StatusPass && c.DCGMLevel > 0 {
		health := res.Message
		if res = c.dcgm(ctx, selector); res.Status == report.StatusPass {
			res.Message = health + "; " + res.Message
		}
	}

	if n, _ := strconv.Atoi(c.Getenv("PET_NPROC_PER_NODE")); res.Status == report.StatusPass && n > found {
		return warn(report.ScopeJob, "FewerGPUsThanProcesses", fmt.Sprintf("numProcPerNode is %d, but only %d GPUs were found", n, found),
			"request one GPU per process, or lower numProcPerNode")
	}

	return res
}

// countGPUs counts the devices in the output of nvidia-smi -L. For a GPU that is partitioned with MIG,
// each MIG device is counted separately.
func countGPUs(list string) int {
	count := 0
	partitioned := false
	for line := range strings.Lines(list) {
		switch {
		case strings.HasPrefix(line, "GPU "):
			count++
			partitioned = false
		case strings.HasPrefix(strings.TrimSpace(line), "MIG "):
			if partitioned {
				count++
			}
			partitioned = true
		}
	}

	return count
}

// gpuFaults maps each nvidia-smi query field that indicates a fault to its reason and description.
var gpuFaults = map[string]struct {
	reason  string
	problem string
}{
	fieldVolatileECC:        {reason: "GPUMemoryErrors", problem: "has uncorrected ECC errors"},
	"retired_pages.pending": {reason: "GPUPageRetirementPending", problem: "must be reset: page retirement is pending"},
	"remapped_rows.failure": {reason: "GPURowRemapFailed", problem: "has a row remapping failure"},
	"remapped_rows.pending": {reason: "GPURowRemapPending", problem: "must be reset: row remapping is pending"},
}

// gpuQueries lists the nvidia-smi queries that check GPU health. The first field of each query identifies the GPU. pstate is
// queried because it is one of the few fields in which nvidia-smi reports that a GPU requires a reset.
var gpuQueries = []struct {
	flag   string
	fields []string
	// optional is true if the query is not supported on GPUs older than the A100.
	optional bool
}{
	{
		flag:   "--query-gpu",
		fields: []string{"index", "name", "driver_version", fieldVolatileECC, "retired_pages.pending", "pstate"},
	},
	{
		flag:     "--query-remapped-rows",
		fields:   []string{"gpu_uuid", "remapped_rows.pending", "remapped_rows.failure"},
		optional: true,
	},
}

// gpuHealth checks the GPUs for memory errors and pending resets.
func (c *checker) gpuHealth(ctx context.Context, count int, selector []string) report.Result {
	model := "GPU"
	var findings []report.Result
	for _, query := range gpuQueries {
		args := append([]string{query.flag + "=" + strings.Join(query.fields, ","), "--format=csv,noheader,nounits"}, selector...)
		cmdResult := c.runTool(ctx, c.Environ, "nvidia-smi", args...)
		res, failed := c.classifySMIError(cmdResult)
		isUnsupported := query.optional && res.Status != report.StatusFail
		if failed && !isUnsupported {
			return res
		}

		if strings.Contains(cmdResult.stdout+cmdResult.stderr, "infoROM is corrupted") {
			findings = append(findings, warn(report.ScopeNode, "GPUInfoROMCorrupted", "the infoROM of a GPU is corrupted", "contact the GPU vendor"))
		}

		reader := csv.NewReader(strings.NewReader(cmdResult.stdout))
		reader.TrimLeadingSpace = true
		reader.LazyQuotes = true
		reader.FieldsPerRecord = -1

		rows, err := reader.ReadAll()
		// nvidia-smi may interleave warnings with the result rows.
		rows = slices.DeleteFunc(rows, func(row []string) bool { return len(row) != len(query.fields) })
		hasOnlyOtherOutput := len(rows) == 0 && cmdResult.stdout != ""
		isMalformed := err != nil || hasOnlyOtherOutput
		if isMalformed && !query.optional {
			return errorResult("GPUToolFailed", "unexpected nvidia-smi output: "+cmdResult.lastLine(),
				"file a bug report and include the driver version")
		}

		for _, row := range rows {
			for i, value := range row {
				if query.fields[i] == "name" {
					model = value
				}
				findings = append(findings, evaluateGPUField(row[0], query.fields[i], value))
			}
		}
	}

	worst := pass(fmt.Sprintf("%d × %s, no memory errors reported", count, model))
	for _, res := range findings {
		if res.Outcome.WorseThan(worst.Outcome) {
			worst = res
		}
	}

	return worst
}

// evaluateGPUField returns the result for the value of one nvidia-smi query field.
func evaluateGPUField(gpu, field, value string) report.Result {
	fault, known := gpuFaults[field]
	number, _ := strconv.Atoi(value) // Unsupported fields are "[N/A]".
	isSet := value == "Yes" || number > 0

	switch {
	case value == "[GPU requires reset]":
		return fail(report.Reschedule, report.ScopeNode, "GPUResetRequired", "GPU "+gpu+" must be reset", hintCordon)
	case field == fieldVolatileECC && number == 1:
		// The driver contains a single error. If the GPU needs a reset, the other fields report that.
		return warn(report.ScopeNode, fault.reason, "GPU "+gpu+" has had one uncorrected ECC error", "reset the GPU if the error recurs")
	case known && isSet:
		return fail(report.Reschedule, report.ScopeNode, fault.reason, "GPU "+gpu+" "+fault.problem, hintCordon)
	}

	return pass("")
}

// smiErrors lists known nvidia-smi errors. The scope is Unknown if the image or the pod spec can cause the error.
var smiErrors = []struct {
	text   string
	scope  report.Scope
	reason string
	hint   string
}{
	{
		text:   "GPU is lost",
		scope:  report.ScopeNode,
		reason: "GPULost",
		hint:   hintCordon,
	},
	{
		text:   "Unable to determine the device handle",
		scope:  report.ScopeNode,
		reason: "GPULost",
		hint:   hintCordon,
	},
	{
		text:   "couldn't communicate with the NVIDIA driver",
		scope:  report.ScopeUnknown,
		reason: "DriverNotLoaded",
		hint:   hintRuntime,
	},
	{
		text:   "Driver/library version mismatch",
		scope:  report.ScopeUnknown,
		reason: "DriverLibraryMismatch",
		hint:   "remove the driver libraries from the image, or reboot the node if its driver was updated",
	},
	{
		text:   "Failed to initialize NVML",
		scope:  report.ScopeUnknown,
		reason: "GPUAccessLost",
		hint:   "check the pod's security context and the node's container runtime",
	},
}

// classifySMIError returns a result and true if nvidia-smi failed. An empty device list is not treated as a failure.
func (c *checker) classifySMIError(cmdResult toolResult) (report.Result, bool) {
	if cmdResult.timedOut && c.Timeout < minHangTimeout {
		return fail(report.Reschedule, report.ScopeUnknown, "GPUToolHung", cmdResult.err.Error(), "increase --timeout to at least 1m"), true
	}
	if cmdResult.timedOut {
		return fail(report.Reschedule, report.ScopeNode, "GPUToolHung", cmdResult.err.Error(), hintCordon), true
	}

	output := cmdResult.stdout + cmdResult.stderr
	for line := range strings.Lines(output) {
		for _, known := range smiErrors {
			if strings.Contains(line, known.text) {
				return fail(report.Reschedule, known.scope, known.reason, "nvidia-smi: "+strings.TrimSpace(line), known.hint), true
			}
		}
	}

	const infoROMWarning = 14 // The output is still valid.
	switch {
	case cmdResult.exitCode == 0 || cmdResult.exitCode == infoROMWarning || strings.Contains(output, "No devices were found"):
		return report.Result{}, false
	case cmdResult.isNotFound():
		return errorResult("ToolMissing", "nvidia-smi is not installed in this container", hintDriverCapabilities), true
	}

	return errorResult("GPUToolFailed", fmt.Sprintf("nvidia-smi exited with code %d: %s", cmdResult.exitCode, cmdResult.lastLine()),
		hintDriverCapabilities), true
}
