package checks

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/trainjob/controller/pkg/preflight/report"
)

// These are fields of nvidia-smi queries. Driver 535 renamed clocks_throttle_reasons, but still
// accepts that name.
const (
	fieldName              = "name"
	fieldRecoveryAction    = "gpu_recovery_action"
	fieldVolatileECC       = "ecc.errors.uncorrected.volatile.total"
	fieldRetirementPending = "retired_pages.pending"
	fieldRemapPending      = "remapped_rows.pending"
	fieldRemapFailure      = "remapped_rows.failure"
	fieldPowerBrake        = "clocks_throttle_reasons.hw_power_brake_slowdown"
	fieldThermalSlowdown   = "clocks_throttle_reasons.hw_thermal_slowdown"
)

const (
	noRecoveryAction      = "None"
	reasonResetRequired   = "GPUResetRequired"
	reasonMemoryErrors    = "GPUMemoryErrors"
	reasonValueUnreadable = "GPUValueUnreadable"
	hintValueUnreadable   = "run nvidia-smi -q on the node, and check its kernel log for Xid errors"
)

// gpuQuery is one call of nvidia-smi.
type gpuQuery struct {
	flag string
	// fields starts with the field that identifies the GPU.
	fields []string
	// optional is true if older drivers or GPUs do not support the query.
	optional bool
	// mayBeEmpty is true if GPUs that lack the feature may have no row.
	mayBeEmpty bool
}

// gpuQueries are separate, because nvidia-smi rejects a whole query if it does not know one of its fields.
var gpuQueries = []gpuQuery{
	{
		flag:     "--query-gpu",
		fields:   []string{"index", fieldRecoveryAction},
		optional: true,
	},
	{
		flag: "--query-gpu",
		// Drivers without a recovery action report in pstate that a GPU requires a reset.
		fields: []string{"index", fieldName, "pstate"},
	},
	{
		flag:   "--query-gpu",
		fields: []string{"index", fieldVolatileECC},
	},
	{
		flag:   "--query-gpu",
		fields: []string{"index", fieldRetirementPending},
	},
	{
		flag:       "--query-remapped-rows",
		fields:     []string{"gpu_uuid", fieldRemapPending, fieldRemapFailure},
		optional:   true,
		mayBeEmpty: true,
	},
	{
		flag:     "--query-gpu",
		fields:   []string{"index", fieldPowerBrake, fieldThermalSlowdown},
		optional: true,
	},
}

// gpuFlags maps each Boolean field to the result for a GPU on which it is set.
var gpuFlags = map[string]report.Result{
	fieldRetirementPending: nodeFault("GPUPageRetirementPending", "must be reset: page retirement is pending"),
	fieldRemapPending:      nodeFault("GPURowRemapPending", "must be reset: row remapping is pending"),
	fieldRemapFailure:      nodeFault("GPURowRemapFailed", "has a row remapping failure"),
	fieldPowerBrake:        warn(report.ScopeNode, "GPUThrottled", "is slowed by its hardware power brake", "check the node's power supply"),
	fieldThermalSlowdown:   warn(report.ScopeNode, "GPUThrottled", "is slowed because it is too hot", "check the node's cooling"),
}

// unsupportedValues are the values of a field that does not apply to a GPU. They are normal on a healthy one.
var unsupportedValues = []string{"N/A", "Not Supported", "Requested functionality has been deprecated"}

// reading is the value of one field for one GPU.
type reading struct {
	gpu   string
	field string
	value string
}

// gpuHealth asks the driver about the health of the GPUs in list, which is the output of nvidia-smi -L.
func (c *checker) gpuHealth(ctx context.Context, list string, selector []string) report.Result {
	physicalGPUs := strings.Count("\n"+list, "\nGPU ")

	var readings []reading
	var findings []report.Result
	for _, query := range gpuQueries {
		args := append([]string{query.flag + "=" + strings.Join(query.fields, ","), "--format=csv,noheader,nounits"}, selector...)
		output := c.runSMI(ctx, c.libraryPath(), args...)
		rows := query.parse(output.stdout)
		readings = append(readings, slices.Concat(rows...)...)

		res, failed := c.classifySMIError(output)
		switch {
		case res.Status == report.StatusFail:
			return res
		case query.optional && query.isUnsupported(output):
		case failed:
			findings = append(findings, res)
		case len(rows) < physicalGPUs:
			message := fmt.Sprintf("nvidia-smi %s reported %d of %d GPUs: %s", args[0], len(rows), physicalGPUs, output.lastLine())
			findings = append(findings, errorResult("GPUToolFailed", message, hintValueUnreadable))
		case strings.Contains(output.stdout+output.stderr, "infoROM is corrupted"):
			findings = append(findings, warn(report.ScopeNode, "GPUInfoROMCorrupted", "the infoROM of a GPU is corrupted", "contact the GPU vendor"))
		}
	}

	model := "GPU"
	for _, r := range readings {
		if r.field == fieldName {
			model = r.value
		}

		res := r.evaluate(readings)
		res.Message = "GPU " + r.gpu + " " + res.Message
		findings = append(findings, res)
	}

	return mostSevere(pass(fmt.Sprintf("%d × %s, no faults reported", countGPUs(list), model)), findings...)
}

// parse returns the readings of each GPU. It ignores the warnings that nvidia-smi prints between the rows.
func (q gpuQuery) parse(output string) [][]reading {
	var rows [][]reading
	for line := range strings.Lines(output) {
		values := strings.Split(line, ",")
		if len(values) != len(q.fields) || !deviceIDRE.MatchString(line) {
			continue
		}

		var row []reading
		for i, value := range values {
			row = append(row, reading{gpu: values[0], field: q.fields[i], value: strings.TrimSpace(value)})
		}
		rows = append(rows, row)
	}

	return rows
}

// isUnsupported reports whether the driver does not know a query, or has no GPU to which it applies.
func (q gpuQuery) isUnsupported(output toolResult) bool {
	const (
		exitInvalidArgument = 2
		exitNotAvailable    = 3
	)

	if output.exitCode == 0 {
		return q.mayBeEmpty && strings.TrimSpace(output.stdout) == ""
	}

	return output.exitCode == exitInvalidArgument || output.exitCode == exitNotAvailable
}

// evaluate returns the result for a reading, given all readings. The message is a sentence without
// its subject, the GPU.
func (r reading) evaluate(all []reading) report.Result {
	isError := r.value == "" || r.value == "ERR!" || strings.HasPrefix(r.value, "[") || strings.HasSuffix(r.value, "Error")
	_, isFlag := gpuFlags[r.field]

	switch {
	case slices.Contains(unsupportedValues, strings.Trim(r.value, "[]")):
		return pass("")
	case r.value == "[GPU requires reset]":
		return nodeFault(reasonResetRequired, "must be reset")
	case isError:
		return r.unreadable()
	case r.field == fieldRecoveryAction && r.value != noRecoveryAction:
		// New drivers add actions, so there is no list of them.
		return nodeFault(reasonResetRequired, fmt.Sprintf("needs the driver's recovery action %q", r.value))
	case r.field == fieldVolatileECC:
		return r.evaluateECC(all)
	case isFlag:
		return r.evaluateFlag()
	}

	return pass("")
}

// evaluateECC treats repeated errors as a fault, unless the driver confirms that the GPU is usable.
func (r reading) evaluateECC(all []reading) report.Result {
	count, err := strconv.Atoi(r.value)
	isUsable := slices.Contains(all, reading{gpu: r.gpu, field: fieldRecoveryAction, value: noRecoveryAction})
	message := "has an uncorrected ECC error count of " + r.value

	switch {
	case err != nil:
		return r.unreadable()
	case count == 0:
		return pass("")
	case count == 1 || isUsable:
		return warn(report.ScopeNode, reasonMemoryErrors, message, "reset the GPU if the count increases")
	}

	return nodeFault(reasonMemoryErrors, message)
}

func (r reading) evaluateFlag() report.Result {
	switch r.value {
	case "Yes", "Active", "1":
		return gpuFlags[r.field]
	case "No", "Not Active", "0":
		return pass("")
	}

	return r.unreadable()
}

func (r reading) unreadable() report.Result {
	return warn(report.ScopeUnknown, reasonValueUnreadable, fmt.Sprintf("reports %q for %s", r.value, r.field), hintValueUnreadable)
}

func nodeFault(reason, message string) report.Result {
	return fail(report.Reschedule, report.ScopeNode, reason, message, hintCordon)
}
