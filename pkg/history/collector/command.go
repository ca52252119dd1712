package collector

import (
	"regexp"

	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/util/redact"
)

// plainArgumentRegexp matches a first argument that is not a credential: a script, a configuration
// file, or a flag such as -m.
var plainArgumentRegexp = regexp.MustCompile(`^([\w./-]+\.(py|ipynb|sh|ya?ml|json|toml)|-[A-Za-z])$`)

// commandEnds holds the last words of the commands of a TrainJob and its runtime. Either command can
// end with a flag such as --hf_token, whose value starts the arguments of the other object. It outlives
// the snapshot, which can be deleted before the TrainJob's last update.
type commandEnds struct {
	// trainJob is empty unless the runtime's arguments continue the TrainJob's command.
	trainJob string
	// runtime is nil until the snapshot is observed.
	runtime *string
}

// lastWord returns the end of a command, or "".
func lastWord(command []string) string {
	if len(command) == 0 {
		return ""
	}
	return truncateName(command[len(command)-1])
}

// continuesRuntimeCommand reports whether a TrainJob has arguments for the command of its runtime.
func continuesRuntimeCommand(job *trainer.TrainJob) bool {
	settings := job.Spec.Trainer
	return settings != nil && len(settings.Command) == 0 && len(settings.Args) > 0
}

// maskTrainJob returns the TrainJob, or a copy in which the value of the runtime's flag is masked.
func (e *commandEnds) maskTrainJob(job *trainer.TrainJob) *trainer.TrainJob {
	if !continuesRuntimeCommand(job) {
		return job
	}

	// The snapshot may never arrive, as in a MultiKueue manager cluster.
	if e.runtime == nil && plainArgumentRegexp.MatchString(job.Spec.Trainer.Args[0]) {
		return job
	}

	// Nothing can be removed from a backup, so assume the worst until the snapshot is observed.
	flag := ptr.Deref(e.runtime, "--password")
	job = job.DeepCopy()
	job.Spec.Trainer.Args[0] = redact.MaskArguments([]string{flag, job.Spec.Trainer.Args[0]})[1]

	return job
}
