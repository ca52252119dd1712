package checks

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/trainjob/controller/pkg/preflight/report"
)

// allocation describes the GPUs that Kubernetes has allocated to the container.
type allocation struct {
	// expected is the expected number of devices, or 0 if it is unknown.
	expected int
	// distinct is the number of distinct GPUs that are known to be allocated.
	distinct int
	// seesOtherGPUs is true if the container can also access the GPUs of other pods, as a
	// privileged container can.
	seesOtherGPUs bool
	// own lists the UUIDs or indexes of the allocated GPUs, if seesOtherGPUs is true and they are known.
	own []string
}

// deviceIDRE matches the UUID or index of a GPU or a MIG device.
var deviceIDRE = regexp.MustCompile(`^(GPU-|MIG-|[0-9])`)

// allocation determines the allocated GPUs from the requests, the environment and the device files.
func (c *checker) allocation() allocation {
	// The device plugin lists the allocated devices in this variable, one entry per time slice.
	// With CDI or DRA, it is "void".
	devices := strings.Split(c.Getenv("NVIDIA_VISIBLE_DEVICES"), ",")
	devices = slices.DeleteFunc(devices, func(device string) bool { return !deviceIDRE.MatchString(device) })
	slices.Sort(devices)
	devices = slices.Compact(devices)

	// The variable can also be set in the image or by the user, but such values are unlikely to
	// contain GPU UUIDs.
	hasUUIDs := len(devices) > 0 && strings.HasPrefix(devices[0], "GPU-")
	withinRequest := len(devices) <= c.GPUCount
	setByPlugin := c.GPUCount < 0 && hasUUIDs
	if !withinRequest && !setByPlugin {
		devices = nil
	}

	files := c.countFiles(gpuDeviceFiles)
	a := allocation{expected: max(c.GPUCount, 0), distinct: files}
	if len(devices) > 0 {
		a.expected = len(devices)
	}
	if len(devices) > 0 && hasUUIDs {
		a.distinct = max(files, len(devices))
	}

	if requested := max(a.expected, c.ClaimedGPUs); requested > 0 && files > requested {
		a.distinct = requested
		if len(devices) > 0 && !strings.HasPrefix(devices[0], "MIG-") {
			a.own = devices
		}
		// A sandbox can have the device files of GPUs that it cannot use.
		a.seesOtherGPUs = a.own != nil || c.listedGPUs != requested
	}

	return a
}

// isAmbiguous reports whether the container cannot tell its own GPUs from those of other pods.
func (a allocation) isAmbiguous() bool { return a.seesOtherGPUs && a.own == nil }

// gpuLineRE matches a line of nvidia-smi -L, and captures the index and UUID.
var gpuLineRE = regexp.MustCompile(`^GPU (\d+): .*\(UUID: (.*)\)`)

// selectOwn returns the lines of nvidia-smi -L that describe the container's own GPUs, and their indexes.
func (a allocation) selectOwn(list string) (lines string, indexes []string) {
	for line := range strings.Lines(list) {
		match := gpuLineRE.FindStringSubmatch(line)
		if match == nil {
			continue
		}

		if slices.Contains(a.own, match[1]) || slices.Contains(a.own, match[2]) {
			lines += line
			indexes = append(indexes, match[1])
		}
	}
	return lines, indexes
}

// checkCount returns a result and true if fewer GPUs were found than allocated. claimed is the
// number of GPUs in resource claims.
func (a allocation) checkCount(found, claimed int) (report.Result, bool) {
	const reason = "GPUCountTooLow"
	message := fmt.Sprintf("found %d GPUs, but expected %d", found, max(a.expected, 1))
	switch {
	case found < claimed: // Unlike time slices, the devices of a request are distinct.
		return fail(report.Reschedule, report.ScopeNode, reason,
			fmt.Sprintf("found %d GPUs, but the resource claims request %d", found, claimed), hintCordon), true
	case found < max(a.expected, 1) && found < a.distinct:
		return fail(report.Reschedule, report.ScopeNode, reason, message, hintCordon), true
	case found < max(a.expected, 1):
		// With CDI, two time-sliced replicas of the same GPU are indistinguishable from a missing GPU.
		return fail(report.Reschedule, report.ScopeUnknown, reason, message,
			"if the cluster uses time slicing, request one GPU per pod; otherwise check the node's device plugin"), true
	case a.expected == 0 && found < a.distinct:
		// The allocation is inferred from the device files. A hostPath volume can expose extra
		// devices, so the node may be healthy.
		return fail(report.Reschedule, report.ScopeUnknown, reason,
			fmt.Sprintf("found %d GPUs, but expected %d based on the GPU device files", found, a.distinct),
			"check the node's kernel log for Xid errors, and verify that the pod does not mount the node's /dev"), true
	}

	return report.Result{}, false
}

// visibleDevicesEnv returns the environment variables that hide the GPUs of other pods from CUDA.
func (c *checker) visibleDevicesEnv() []string {
	own := c.allocation().own
	if own == nil {
		return nil
	}
	// nvidia-smi and the device plugin number the GPUs in the order of their PCI addresses.
	return []string{"CUDA_DEVICE_ORDER=PCI_BUS_ID", "CUDA_VISIBLE_DEVICES=" + strings.Join(own, ",")}
}
