package run

import (
	"fmt"
	"os"
	"path"
	"strings"

	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/cli/project"
	"github.com/trainjob/controller/pkg/render/framework"
	"github.com/trainjob/controller/pkg/util/shell"
	"github.com/trainjob/controller/pkg/validation"
)

// checkOwnWorkers rejects a script that starts its own workers if torchrun would start it. Those workers
// would wait for torchrun's store at another port, or each of torchrun's would train a model of its own.
// If the user has chosen python instead, it replaces the advice to use torchrun.
func (o *runOptions) checkOwnWorkers(c *cluster.Client, p *plan) error {
	if framework.NameOf(p.runtime.Spec.MLPolicy) != framework.Torch {
		return nil
	}

	target := p.findPythonTarget()
	call := o.findWorkerStart(target)
	if call == "" {
		return nil
	}

	if !p.program.RunsAsTyped() {
		return fmt.Errorf("%[1]s calls %[2]s, so it seems to start its own workers, which does not work under torchrun. Choose how to start it:\n"+
			"  -- python %[1]s    if it starts its own workers\n"+
			"  -- torchrun %[1]s  if it needs torchrun, and those processes only help it", quoteMasked(target), call)
	}

	problem := validation.CommandProblem(p.runtime.Spec.MLPolicy, p.objects, p.node())
	if problem == "" {
		return nil
	}

	c.Silence(problem)
	if p.objects.Nodes > 1 || p.objects.Elastic != nil {
		c.Warn(fmt.Sprintf("%s starts its own workers, so each pod trains independently unless its arguments connect them: use one pod, "+
			"or pass $PET_NNODES, $PET_NODE_RANK and $PET_MASTER_ADDR to it in a command line with single quotes", quoteMasked(target)))
	}

	return nil
}

// findPythonTarget returns the script, or -m and the module, that the program or its python command runs.
func (p *plan) findPythonTarget() []string {
	switch {
	case p.program.Script != "":
		return []string{p.program.Script}
	case p.program.Module != "":
		return []string{"-m", p.program.Module}
	}

	words := p.program.Args
	if p.program.ShellLine() != "" {
		words = shell.Read(launch.EscapeAll(words)).First
	}
	if len(words) == 0 || !strings.HasPrefix(path.Base(words[0]), "python") {
		return nil
	}

	for i, word := range words[1:] {
		if word == "-m" && i+2 < len(words) {
			return words[i+1 : i+3]
		}
		if !strings.HasPrefix(word, "-") {
			return []string{word}
		}
	}

	return nil
}

// findWorkerStart applies project.FindWorkerStart to a result of findPythonTarget. It returns "" if the
// directory does not have the file.
func (o *runOptions) findWorkerStart(target []string) string {
	files := target
	if len(target) == 2 {
		module := strings.ReplaceAll(target[1], ".", "/")
		files = []string{module + ".py", module + "/__main__.py", "src/" + module + ".py", "src/" + module + "/__main__.py"}
	}

	for _, file := range files {
		if o.isFile(file) {
			script, _ := project.ReadText(os.DirFS(o.dir), path.Clean(file)) // An unreadable script fails in another way.
			return project.FindWorkerStart(script)
		}
	}

	return ""
}
