package checks

import (
	"context"
	"encoding/csv"
	"fmt"
	"regexp"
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

	reasonNoGPU    = "NoGPU"
	gpuDeviceFiles = "/dev/nvidia[0-9]*"

	// minHangTimeout is the minimum time to wait for nvidia-smi before reporting a node fault. The command can be slow on
	// a healthy node.
	minHangTimeout = time.Minute
)

// gpu checks that the allocated NVIDIA GPUs are present and healthy.
func (c *checker) gpu(ctx context.Context) report.Result {
	if c.GPUCount == 0 {
		return skip(reasonNoGPU, "the container requests no GPUs")
	}
	expected, allocated := c.expectedGPUs()
	list := c.runTool(ctx, c.Environ, "nvidia-smi", "-L")
	found := countGPUs(list.stdout)
	c.mig = strings.Contains(list.stdout, "MIG-")
	if found == 0 && expected == 0 && allocated == 0 {
		// Some images contain nvidia-smi, which fails on a node without GPUs.
		return skip(reasonNoGPU, "the container has no NVIDIA GPUs")
	}
	if res, failed := c.classifySMIError(list); failed {
		if res.Status == report.StatusError && c.countFiles(gpuDeviceFiles) == 0 && expected > 0 {
			return fail(report.Reschedule, report.ScopeUnknown, "GPUCountTooLow",
				fmt.Sprintf("found no GPU device files, but expected %d GPUs; %s", expected, res.Message), hintRuntime)
		}
		return res
	}
	if found < max(expected, 1) {
		message := fmt.Sprintf("found %d GPUs, but expected %d", found, max(expected, 1))
		if found < allocated {
			return fail(report.Reschedule, report.ScopeNode, "GPUCountTooLow", message, hintCordon)
		}
		// With CDI, two time-sliced replicas of the same GPU are indistinguishable from a missing GPU.
		return fail(report.Reschedule, report.ScopeUnknown, "GPUCountTooLow", message,
			"if the cluster uses time slicing, request one GPU per pod; otherwise check the node's device plugin")
	}
	if expected == 0 && found < allocated {
		// With DRA, the allocation is inferred from the device files. A hostPath volume can expose extra devices,
		// so the node may be healthy.
		return fail(report.Reschedule, report.ScopeUnknown, "GPUCountTooLow",
			fmt.Sprintf("found %d GPUs, but expected %d based on the GPU device files", found, allocated),
			"check the node's kernel log for Xid errors, and verify that the pod does not mount the node's /dev")
	}

	res := c.gpuHealth(ctx, found)
	if res.Status == report.StatusPass && c.DCGMLevel > 0 {
		health := res.Message
		if res = c.dcgm(ctx); res.Status == report.StatusPass {
			res.Message = health + "; " + res.Message
		}
	}
	if n, _ := strconv.Atoi(c.Getenv("PET_NPROC_PER_NODE")); res.Status == report.StatusPass && n > found {
		return warn(report.ScopeJob, "FewerGPUsThanProcesses", fmt.Sprintf("numProcPerNode is %d, but only %d GPUs were found", n, found),
			"request one GPU per process, or lower numProcPerNode")
	}
	return res
}

// expectedGPUs returns the expected number of devices in the container, or 0 if unknown. It also
// returns the number of distinct GPUs that are known to be allocated to the container.
func (c *checker) expectedGPUs() (expected, allocated int) {
	// The device plugin lists the allocated devices in this variable, one entry per time slice. With CDI or DRA, it is "void".
	devices := strings.Split(c.Getenv("NVIDIA_VISIBLE_DEVICES"), ",")
	devices = slices.DeleteFunc(devices, func(device string) bool { return !deviceIDRE.MatchString(device) })
	slices.Sort(devices)
	devices = slices.Compact(devices)
	expected, allocated = max(c.GPUCount, 0), c.countFiles(gpuDeviceFiles)
	if len(devices) > 0 && (c.GPUCount < 0 || len(devices) <= c.GPUCount) {
		expected = len(devices)
		// The variable can also be set in the image or by the user, but such values are unlikely to contain GPU UUIDs.
		if strings.HasPrefix(devices[0], "GPU-") {
			allocated = max(allocated, expected)
		} else if c.GPUCount < 0 {
			expected = 0
		}
	}
	return expected, allocated
}

// deviceIDRE matches the UUID or index of a GPU or a MIG device.
var deviceIDRE = regexp.MustCompile(`^(GPU-|MIG-|[0-9])`)

// countGPUs counts the devices in the output of nvidia-smi -L. For a GPU that is partitioned with MIG,
// each MIG device is counted separately.
func countGPUs(list string) int {
	count, partitioned := 0, false
	for line := range strings.Lines(list) {
		switch {
		case strings.HasPrefix(line, "GPU "):
			count, partitioned = count+1, false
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
var gpuFaults = map[string]struct{ reason, problem string }{
	"ecc.errors.uncorrected.volatile.total": {"GPUMemoryErrors", "has uncorrected ECC errors"},
	"retired_pages.pending":                 {"GPUPageRetirementPending", "must be reset: page retirement is pending"},
	"remapped_rows.failure":                 {"GPURowRemapFailed", "has a row remapping failure"},
	"remapped_rows.pending":                 {"GPURowRemapPending", "must be reset: row remapping is pending"},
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
		fields: []string{"index", "name", "driver_version", "ecc.errors.uncorrected.volatile.total", "retired_pages.pending", "pstate"},
	},
	{flag: "--query-remapped-rows", fields: []string{"gpu_uuid", "remapped_rows.pending", "remapped_rows.failure"}, optional: true},
}

// gpuHealth checks the GPUs for memory errors and pending resets.
func (c *checker) gpuHealth(ctx context.Context, count int) report.Result {
	model, infoROMCorrupted := "GPU", false
	for _, query := range gpuQueries {
		cmdResult := c.runTool(ctx, c.Environ, "nvidia-smi", query.flag+"="+strings.Join(query.fields, ","), "--format=csv,noheader,nounits")
		if res, failed := c.classifySMIError(cmdResult); failed && (res.Status == report.StatusFail || !query.optional) {
			return res
		}
		infoROMCorrupted = infoROMCorrupted || strings.Contains(cmdResult.stdout+cmdResult.stderr, "infoROM is corrupted")
		reader := csv.NewReader(strings.NewReader(cmdResult.stdout))
		reader.TrimLeadingSpace, reader.LazyQuotes, reader.FieldsPerRecord = true, true, -1
		rows, err := reader.ReadAll()
		// nvidia-smi may interleave warnings with the result rows.
		rows = slices.DeleteFunc(rows, func(row []string) bool { return len(row) != len(query.fields) })
		if !query.optional && (err != nil || len(rows) == 0 && cmdResult.stdout != "") {
			return errorResult("GPUToolFailed", "unexpected nvidia-smi output: "+cmdResult.lastLine(),
				"file a bug report and include the driver version")
		}
		for _, row := range rows {
			for i, value := range row {
				fault, known := gpuFaults[query.fields[i]]
				number, _ := strconv.Atoi(value) // Unsupported fields are "[N/A]".
				switch {
				case value == "[GPU requires reset]":
					return fail(report.Reschedule, report.ScopeNode, "GPUResetRequired", "GPU "+row[0]+" must be reset", hintCordon)
				case known && (value == "Yes" || number > 0):
					return fail(report.Reschedule, report.ScopeNode, fault.reason, "GPU "+row[0]+" "+fault.problem, hintCordon)
				case query.fields[i] == "name":
					model = value
				}
			}
		}
	}
	if infoROMCorrupted {
		return warn(report.ScopeNode, "GPUInfoROMCorrupted", "the infoROM of a GPU is corrupted", "contact the GPU vendor")
	}
	return pass(fmt.Sprintf("%d × %s, no memory errors reported", count, model))
}

// smiErrors lists known nvidia-smi errors. The scope is Unknown if the image or the pod spec can cause the error.
var smiErrors = []struct {
	text         string
	scope        report.Scope
	reason, hint string
}{
	{"GPU is lost", report.ScopeNode, "GPULost", hintCordon},
	{"Unable to determine the device handle", report.ScopeNode, "GPULost", hintCordon},
	{"couldn't communicate with the NVIDIA driver", report.ScopeUnknown, "DriverNotLoaded", hintRuntime},
	{"Driver/library version mismatch", report.ScopeUnknown, "DriverLibraryMismatch",
		"remove the driver libraries from the image, or reboot the node if its driver was updated"},
	{"Failed to initialize NVML", report.ScopeUnknown, "GPUAccessLost", "check the pod's security context and the node's container runtime"},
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
