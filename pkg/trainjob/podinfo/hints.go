package podinfo

import "regexp"

// hint maps a Kubernetes error message to a suggested fix. Hints do not affect controller behavior.
type hint struct {
	cause *regexp.Regexp
	text  string
}

// schedulingHints follows the order of the scheduler's filter plugins, in reverse. If nodes were rejected for
// different reasons, the last filter is the most relevant, because the nodes it rejected passed all earlier filters.
var schedulingHints = []hint{
	{regexp.MustCompile(`persistentvolumeclaim "[^"]*" not found`), "Create the PersistentVolumeClaim, or fix its name and recreate the TrainJob."},
	{regexp.MustCompile(`(?i)persistent ?volume|volume node affinity|volume zone`), "Check the pod's PersistentVolumeClaims: kubectl describe pvc"},
	{regexp.MustCompile(`Insufficient |Too many pods`), "Free up or add matching nodes, or recreate the TrainJob with smaller requests."},
	{regexp.MustCompile(`node affinity/selector|untolerated taint`), "Check the pod's node selector, affinity and tolerations."},
}

// referenceHints contains hints for the ConfigMaps and Secrets that a container or volume refers to.
var referenceHints = []hint{
	{regexp.MustCompile(`(?i)(secret|configmap).* not found$`), "Create the missing object, or fix the reference and recreate the TrainJob."},
	{regexp.MustCompile(`couldn't find key|non-existent \w+ key`), "Add the missing key, or fix the reference and recreate the TrainJob."},
}

var creationHints = []hint{
	{regexp.MustCompile(`exceeded quota`), "Creation will be retried. Reduce resource usage or increase the quota."},
}

// findHint returns the first hint that matches the message, or fallback if none matches.
func findHint(message string, known []hint, fallback string) string {
	for _, a := range known {
		if a.cause.MatchString(message) {
			return a.text
		}
	}
	return fallback
}

func describePodHint(pod string) string {
	return "Check the pod's events: kubectl describe pod " + pod
}
