package main

import (
	"fmt"
	"math/bits"
	"strings"
)

// variants are the ways to deploy that values choose among: where the webhook's
// certificates come from, times one replica or more. What differs between them is inside
// of objects. A set of variants is a bitmap over this list.
var variants = []struct {
	certificates int // in the list below
	replicas     int // likewise
	components   []string
}{
	{0, 0, []string{"webhook"}},
	{0, 1, []string{"ha", "webhook"}},
	{1, 0, []string{"webhook", "cert-manager"}},
	{1, 1, []string{"ha", "webhook", "cert-manager"}},
	{2, 0, []string{"no-webhook"}},
	{2, 1, []string{"ha", "no-webhook"}},
}

// The dimensions of the variants, and how templates ask for each of their points.
var (
	certificates = []string{"own", "cert-manager", "none"}
	replicas     = []string{"le (int .Values.replicas) 1", "gt (int .Values.replicas) 1"}
)

type set uint

func all() set { return 1<<len(variants) - 1 }

// condition is what templates ask to be in a set of variants, "" for all. A set must be
// all combinations of some certificates with some replicas.
func condition(wanted set) (string, error) {
	var withCertificates, withReplicas uint
	for i, variant := range variants {
		if wanted&(1<<i) != 0 {
			withCertificates |= 1 << variant.certificates
			withReplicas |= 1 << variant.replicas
		}
	}
	if bits.OnesCount(withCertificates)*bits.OnesCount(withReplicas) != bits.OnesCount(uint(wanted)) {
		return "", fmt.Errorf("no condition on the values tells the variants %06b from the others", wanted)
	}
	var parts []string
	switch bits.OnesCount(withCertificates) {
	case 1:
		parts = append(parts, fmt.Sprintf("eq .Values.webhook.certificates %q", certificates[bits.TrailingZeros(withCertificates)]))
	case 2:
		parts = append(parts, fmt.Sprintf("ne .Values.webhook.certificates %q", certificates[bits.TrailingZeros(^withCertificates)]))
	}
	if bits.OnesCount(withReplicas) == 1 {
		parts = append(parts, replicas[bits.TrailingZeros(withReplicas)])
	}
	return and(parts...), nil
}

// and joins conditions, of which some may be "".
func and(conditions ...string) string {
	var given []string
	for _, condition := range conditions {
		if condition != "" {
			given = append(given, condition)
		}
	}
	switch len(given) {
	case 0:
		return ""
	case 1:
		return given[0]
	}
	return "and (" + strings.Join(given, ") (") + ")"
}

// choice is a value that brings whole objects or leaves them out. A component whose objects
// are those of a folder names both: the flag that it adds besides is in values.go.
type choice struct {
	condition string
	component string // of artifacts/deploy/components, or
	folder    string // of artifacts
	file      string // of the templates, where it is not to be that of the kind
}

var choices = []choice{
	{condition: ".Values.userRoles.publicRuntimes", component: "without-public-runtimes"},
	{condition: ".Values.userRoles.kubernetes", component: "without-kubernetes-roles"},
	{condition: ".Values.userRoles.kubeflow", component: "without-kubeflow-roles"},
	{condition: ".Values.sdkVersion.install", component: "sdk-version", file: "sdk-version"},
	{condition: ".Values.monitoring.install", folder: "monitoring", file: "monitoring"},
	{condition: ".Values.runtimes.install", folder: "runtimes", file: "runtimes"},
	{condition: ".Values.admissionPolicy.install", folder: "admission-policy", file: "admission-policy"},
	{condition: ".Values.preflightQuarantine", folder: "rbac/preflight-quarantine", file: "preflight-quarantine"},
	{condition: ".Values.progress.install", component: "progress", folder: "progress", file: "progress"},
}
