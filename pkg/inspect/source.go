package inspect

import (
	"strings"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/util/redact"
	"github.com/trainjob/controller/pkg/util/textutil"
)

// The limits on what is displayed of a Source, in bytes.
const (
	// MaxCommandBytes is also the limit on what is recorded.
	MaxCommandBytes = 4096
	maxCommitBytes  = 64
	maxNameBytes    = 512
)

// Source describes what a TrainJob runs, where and for whom. Each field is empty if it was not recorded.
type Source struct {
	// Command is the script or command and its arguments, as the user typed them.
	Command string `json:"command,omitempty"`
	// Commit is the ID of the git commit, and Modified is true if the uploaded files differed from it.
	Commit   string `json:"commit,omitempty"`
	Modified bool   `json:"modified,omitempty"`
	// Workdir is the working directory, as CLAIM:DIR.
	Workdir string `json:"workdir,omitempty"`
	// Submitter is the username that the submitter's client has recorded. It is not verified.
	Submitter string `json:"submitter,omitempty"`
}

// GetSource returns the sanitized content of a TrainJob's annotations.
func GetSource(job *trainer.TrainJob) Source {
	return Source{
		Command:   textutil.Truncate(redact.Sanitize(job.Annotations[trainer.AnnotationRunCommand]), MaxCommandBytes),
		Commit:    textutil.Truncate(redact.StripControl(job.Annotations[trainer.AnnotationGitCommit]), maxCommitBytes),
		Modified:  job.Annotations[trainer.AnnotationGitModified] == "true",
		Workdir:   textutil.Truncate(redact.StripControl(job.Annotations[trainer.AnnotationWorkdir]), maxNameBytes),
		Submitter: textutil.Truncate(redact.StripControl(job.Annotations[trainer.AnnotationSubmitter]), maxNameBytes),
	}
}

// Directory returns the working directory, as in "gpt on claim results", or "" if it is not on a claim.
func (s Source) Directory() string {
	claim, dir, found := strings.Cut(s.Workdir, ":")
	if !found {
		return ""
	}

	return dir + " on claim " + claim
}

// Revision returns the abbreviated commit, as in "4a21fb48c0de with uncommitted changes", or "" if
// there is none.
func (s Source) Revision() string {
	const abbreviatedLength = 12

	revision := s.Commit[:min(len(s.Commit), abbreviatedLength)]
	if revision != "" && s.Modified {
		revision += " with uncommitted changes"
	}

	return revision
}
