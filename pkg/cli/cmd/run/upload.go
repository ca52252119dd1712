package run

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"golang.org/x/time/rate"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/archive"
	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/cmdutil"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/cli/registry"
	"github.com/trainjob/controller/pkg/cli/transfer"
	"github.com/trainjob/controller/pkg/cli/workdir"
	"github.com/trainjob/controller/pkg/util/textutil"
)

const (
	// labelStoredCode marks a TrainJob whose archive is on its claim. The value identifies the archive
	// and the claim, so that the next run of a sweep needs no pod to find the archive.
	labelStoredCode = "trainer.kubeflow.org/stored-code"
	// storedCodeTrust is how long a TrainJob with labelStoredCode shows that the archive exists.
	// Later, a user may have cleaned up the claim.
	storedCodeTrust = time.Hour
	// maxUploadTries allows for an outage of about a minute.
	maxUploadTries = 7
	// maxDigestBytes limits what an edited annotation adds to the memory of the pod.
	maxDigestBytes = 100
)

// deliver puts the code where the pods find it, and returns the files that belong in the Secret.
func (o *runOptions) deliver(ctx context.Context, c *cluster.Client, p *plan, code *packedCode) (map[string][]byte, error) {
	switch code.place {
	case inImage:
		return nil, o.pushImage(ctx, p, code.Compressed())
	case onClaim:
		sent, err := o.storeOnClaim(ctx, c, p, code.Archive)
		code.isReused = !sent

		return launch.NewStoredArchive(c.Namespace, p.workdir.Claim, code.Digest).Files(), err
	default:
		return launch.Files(code.Compressed()), nil
	}
}

// pushImage adds the code to the training image, and makes the TrainJob use the result.
func (o *runOptions) pushImage(ctx context.Context, p *plan, code []byte) error {
	image, err := registry.Build(ctx, registry.Options{
		Base:       p.node().Image,
		Platform:   o.platform,
		Repository: o.registry,
		Dir:        launch.ArchiveDir,
		Files:      launch.Files(code),
	})
	if err != nil {
		return fmt.Errorf("--registry: %v", err) // The hints for errors of the API server do not apply.
	}

	p.job.Spec.Trainer.Image = new(image.Reference())
	if o.DryRun != cmdutil.DryRunNone {
		return nil
	}

	throttle := rate.Sometimes{Interval: time.Second}
	err = image.Push(ctx, func(complete, total int64) {
		throttle.Do(func() {
			// An output error must not stop the push.
			_ = o.Stderr.PrintProgress(fmt.Sprintf("Pushing to %s: %s of %s", o.registry, archive.FormatSize(complete), archive.FormatSize(total)))
		})
	})
	if err != nil {
		return fmt.Errorf("--registry: %v; check the repository, and your credentials from docker login", err)
	}

	fmt.Fprintln(o.ErrOut, "Pushed", image.Reference())

	return nil
}

// storeOnClaim makes sure that the claim of the working directory has the code, and reports whether it had to send it.
func (o *runOptions) storeOnClaim(ctx context.Context, c *cluster.Client, p *plan, code *archive.Archive) (sent bool, _ error) {
	if o.DryRun != cmdutil.DryRunNone {
		c.Warn(fmt.Sprintf("the code does not fit a Secret, and a dry run does not upload it, "+
			"so these objects work only while claim %q has the same code from a real run", p.workdir.Claim))
		return true, nil
	}

	claim, err := workdir.FindClaim(ctx, c, &corev1.PersistentVolumeClaimVolumeSource{ClaimName: p.workdir.Claim})
	if err != nil {
		return false, err
	}

	uid := ptr.Deref(claim, corev1.PersistentVolumeClaim{}).UID // A new claim with the same name is empty.
	label := fmt.Sprintf("%.16x", sha256.Sum256(fmt.Appendln(nil, p.workdir.Claim, uid, code.Digest)))
	metav1.SetMetaDataLabel(&p.job.ObjectMeta, labelStoredCode, label)

	if jobs, err := c.Trainer.TrainJobs(c.Namespace).List(ctx, metav1.ListOptions{LabelSelector: labelStoredCode + "=" + label}); err == nil {
		if isKnownToBeStored(jobs.Items, time.Now()) {
			return false, nil
		}
	}

	sent, err = o.upload(ctx, c, workdir.UploadTarget{Job: p.job, Runtime: p.runtime, Workdir: p.workdir, Claim: claim}, code)
	if err != nil && ctx.Err() == nil {
		return false, fmt.Errorf("failed to upload the code to claim %q, so no TrainJob was created: %w", p.workdir.Claim, err)
	}

	return sent, err
}

// isKnownToBeStored reports whether the TrainJobs that use an archive show that their claim has it.
func isKnownToBeStored(jobs []trainer.TrainJob, now time.Time) bool {
	isRecent := func(job trainer.TrainJob) bool { return now.Sub(job.CreationTimestamp.Time) < storedCodeTrust }
	mayHaveMissedIt := func(job trainer.TrainJob) bool {
		failure := job.Status.LastFailure
		return failure != nil && ptr.Deref(failure.ExitCode, 0) == launch.ExitNotUnpacked
	}

	return slices.ContainsFunc(jobs, isRecent) && !slices.ContainsFunc(jobs, mayHaveMissedIt)
}

// upload sends the code through a pod, unless that finds it on the claim. It tries again if the connection or the pod ends.
func (o *runOptions) upload(ctx context.Context, c *cluster.Client, target workdir.UploadTarget, code *archive.Archive) (sent bool, _ error) {
	go code.Compressed() // This takes about as long as the start of a pod.

	upload := &transfer.Upload{
		Archive: launch.NewStoredArchive(c.Namespace, target.Workdir.Claim, code.Digest),
		ID:      rand.String(10),
		Content: code.Compressed,
	}
	send := func(pod, root string) (err error) {
		stream := func(ctx context.Context, command []string, stdin io.Reader, stdout io.Writer) error {
			return c.Stream(ctx, pod, command, stdin, stdout)
		}

		upload.Progress = transfer.NewProgressBar(o.Stderr.PrintProgress)
		sent, err = upload.Send(ctx, stream, root, listDigestsInUse(ctx, c))

		return err
	}

	var err error
	try := 0
	backoff := wait.Backoff{Duration: time.Second, Factor: 2, Steps: maxUploadTries}
	_ = wait.ExponentialBackoffWithContext(ctx, backoff, func(ctx context.Context) (done bool, _ error) { // The result is in err.
		try++
		err = (&workdir.Options{Options: o.Options}).WithUploadPod(ctx, c, target, send)

		isTemporary := errors.Is(err, transfer.ErrIncomplete) || cluster.IsOutage(err)
		if isTemporary && try < maxUploadTries && ctx.Err() == nil {
			fmt.Fprintf(o.ErrOut, "Warning: %v; trying again\n", err)
		}

		return !isTemporary, nil
	})
	if ctx.Err() != nil {
		return false, context.Cause(ctx)
	}

	return sent, err
}

// listDigestsInUse returns the digests of the code of all TrainJobs in the namespace, or nil if they
// are unknown. A TrainJob can wait in a queue for months, and a finished one can be rerun.
func listDigestsInUse(ctx context.Context, c *cluster.Client) []string {
	jobs, err := c.Trainer.TrainJobs(c.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		c.Warn("old code is not removed from the claim: " + cluster.DescribeError(err))
		return nil
	}

	digests := sets.New[string]()
	for _, job := range jobs.Items {
		digests.Insert(textutil.Truncate(job.Annotations[annotationCodeDigest], maxDigestBytes))
	}

	return sets.List(digests)
}
