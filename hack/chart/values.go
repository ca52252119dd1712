package main

import (
	"fmt"
	"regexp"
	"strings"
)

// own is the namespace of the manifests, in place of which the release's is put.
const own = "trainjob-system"

// prepare marks in a Deployment what values are put in place of.
func prepare(objects map[key]object) error {
	for k, o := range objects {
		if k.kind != "Deployment" {
			continue
		}
		spec := o["spec"].(object)
		spec["replicas"] = mark("replicas")
		pod := spec["template"].(object)["spec"].(object)
		pod["imagePullSecrets"], pod["tolerations"] = mark("imagePullSecrets"), mark("tolerations")
		containers := pod["containers"].([]any)
		if len(containers) != 1 {
			return fmt.Errorf("%s has %d containers: say in hack/chart which is the controller", k, len(containers))
		}
		container := containers[0].(object)
		container["image"], container["imagePullPolicy"] = mark("image"), mark("imagePullPolicy")
		container["resources"] = mark("resources")
		container["args"] = append(container["args"].([]any), mark("args"))
		if !setVariable(container, "GOMEMLIMIT", mark("memoryLimit")) {
			return fmt.Errorf("%s has no variable GOMEMLIMIT any more: change hack/chart with it", k)
		}
	}
	return nil
}

func setVariable(container object, name string, value any) (found bool) {
	variables, _ := container["env"].([]any)
	for _, variable := range variables {
		if variable := variable.(object); variable["name"] == name {
			variable["value"], found = value, true
		}
	}
	return found
}

func mark(name string) string { return "@" + name + "@" }

// optional is a field that is not there without a value.
func optional(name string) string {
	return "{{- with .Values." + name + " }}\n${1}" + name + ":\n{{- toYaml . | nindent INDENT }}\n{{- end }}\n"
}

// replacements are what templates have in place of marks, in their order.
var replacements = []struct {
	mark *regexp.Regexp
	text string
}{
	{line(`replicas: '@replicas@'`), "${1}replicas: {{ .Values.replicas }}\n"},
	{line(`image: '@image@'`), "${1}image: {{ include \"trainjob-controller.image\" . | quote }}\n"},
	{line(`imagePullPolicy: '@imagePullPolicy@'`), "${1}imagePullPolicy: {{ .Values.image.pullPolicy }}\n"},
	{line(`imagePullSecrets: '@imagePullSecrets@'`), optional("imagePullSecrets")},
	{line(`tolerations: '@tolerations@'`), optional("tolerations")},
	{line(`resources: '@resources@'`), "${1}resources:\n{{- toYaml .Values.resources | nindent INDENT }}\n"},
	{line(`value: '@memoryLimit@'`), "${1}value: {{ include \"trainjob-controller.memoryLimit\" . | quote }}\n"},
	{line(`- '@args@'`), "{{- if .Values.progress.install }}\n${1}- --progress-server\n{{- end }}\n" +
		"{{- with .Values.preflightQuarantine }}\n${1}- --preflight-quarantine={{ . }}\n{{- end }}\n" +
		"{{- with .Values.watchNamespace }}\n${1}- --watch-namespace={{ . }}\n{{- end }}\n" +
		"{{- with .Values.args }}\n{{- toYaml . | nindent INDENT }}\n{{- end }}\n"},
	{regexp.MustCompile(`image: preflight:v[0-9.]+`), `image: {{ include "trainjob-controller.preflightImage" . | quote }}`},
	// A namespace may be all digits.
	{line(`namespace: ` + own), "${1}namespace: {{ .Release.Namespace | quote }}\n"},
	{regexp.MustCompile(own), "{{ .Release.Namespace }}"},
}

func line(text string) *regexp.Regexp {
	return regexp.MustCompile(`(?m)^( *)` + regexp.QuoteMeta(text) + `\n`)
}

// substitute puts templates in place of all marks.
func substitute(text string) (string, error) {
	for _, r := range replacements {
		text = r.mark.ReplaceAllStringFunc(text, func(found string) string {
			indent := len(found) - len(strings.TrimLeft(found, " "))
			if !strings.HasPrefix(strings.TrimSpace(found), "-") {
				indent += 2
			}
			template := strings.ReplaceAll(r.text, "INDENT", fmt.Sprint(indent))
			return r.mark.ReplaceAllString(found, template)
		})
	}
	if rest := regexp.MustCompile(`@\w+@`).FindString(text); rest != "" {
		return "", fmt.Errorf("the mark %s is left: its line is written in another way now", rest)
	}
	return text, nil
}
