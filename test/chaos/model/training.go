package model

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
)

const (
	// reportInterval is the maximum interval between reports from a healthy pod. It is also the progress
	// server's status write interval.
	reportInterval = 8 * time.Second
	// trainingFaultPeriod is the period during which pods can hang or crash and reports can be lost. It is
	// longer than faultPeriod, so that an outage can exceed a progress deadline.
	trainingFaultPeriod = 110 * time.Second
	// reportingRecoveryPeriod extends recoveryPeriod by the time needed to stop and restart a TrainJob.
	reportingRecoveryPeriod = 4*time.Minute + 20*time.Second

	// stallDetectionTimeout is the maximum time allowed to stop a stalled TrainJob after its progress deadline.
	stallDetectionTimeout = time.Minute
	// backoffGracePeriod is the time allowed for users, informers and work queues to recover after API faults.
	backoffGracePeriod = 30 * time.Second
)

// Types of injected pod failures.
const (
	podStoppedReporting = "pod stops reporting"
	podUnready          = "pod becomes unready"
	podCrashed          = "pod crashes"
)

// podFault describes a fault injected into a pod. The zero value means that the pod is healthy.
type podFault struct {
	kind string
	// since is when the pod was last known to be healthy.
	since time.Time
}

// Types of progress reporting outages.
const (
	outageUnreachable = "progress server unreachable"
	outageUnavailable = "status writes fail with 503"
	outageRejected    = "status writes fail with 500"
)

// outage is a period in which reports are not recorded in the TrainJob status. The zero value means no outage.
type outage struct {
	Kind       string
	Start, End time.Duration
}

func randomOutage(random *rand.Rand) outage {
	if oneIn(random, 3) {
		return outage{}
	}
	start, end := faultPeriod-randomDuration(random, 25*time.Second), trainingFaultPeriod-randomDuration(random, 45*time.Second)
	return outage{Kind: pick(random, outageUnreachable, outageUnavailable, outageRejected), Start: start, End: end}
}

func (s *simulation) inOutage(kind string) bool {
	return s.outage.Kind == kind && s.outage.Start <= s.elapsed() && s.elapsed() < s.outage.End
}

// progressService is the http.RoundTripper that pods and the progress monitor use to call the progress server.
type progressService struct{ sim *simulation }

func (p progressService) RoundTrip(request *http.Request) (*http.Response, error) {
	server := p.sim.progressServer.Load()
	if server == nil || p.sim.inOutage(outageUnreachable) {
		return nil, errDisconnected
	}
	response := httptest.NewRecorder()
	server.ServeHTTP(response, request)
	return response.Result(), nil
}

// tokenReviewer accepts fake pod tokens, which contain the pod's name and UID in place of a signature.
type tokenReviewer struct{}

func (tokenReviewer) Create(_ context.Context, review *authenticationv1.TokenReview, _ metav1.CreateOptions) (*authenticationv1.TokenReview, error) {
	name, uid, _ := strings.Cut(strings.Split(review.Spec.Token, ".")[2], "/")
	return &authenticationv1.TokenReview{Status: authenticationv1.TokenReviewStatus{
		Authenticated: true,
		Audiences:     review.Spec.Audiences,
		User: authenticationv1.UserInfo{
			Username: "system:serviceaccount:" + namespace + ":default",
			Extra:    map[string]authenticationv1.ExtraValue{"authentication.kubernetes.io/pod-name": {name}, "authentication.kubernetes.io/pod-uid": {uid}},
		},
	}}, nil
}

// report sends one progress report from a pod with the given clock skew. Like real clients, it does not retry.
func (s *simulation) report(ctx context.Context, pod *object, skew time.Duration) {
	name := pod.GetLabels()[jobset.JobSetNameKey]
	claims := toJSON(map[string]any{"aud": trainjob.ProgressAudience(namespace, name), "exp": s.start.Add(time.Hour).Unix()})
	body := toJSON(map[string]any{"trainerStatus": trainer.TrainerStatus{LastUpdatedTime: metav1.NewTime(time.Now().Add(skew))}})
	request := httptest.NewRequestWithContext(ctx, http.MethodPost, trainjob.ProgressPath(namespace, name), bytes.NewReader(body))
	request.Header.Set("Authorization", fmt.Sprintf("Bearer e30.%s.%s/%s", base64.RawURLEncoding.EncodeToString(claims), pod.GetName(), pod.GetUID()))
	if response, err := (progressService{sim: s}).RoundTrip(request); err == nil {
		must(response.Body.Close())
	}
}

// runTraining simulates a pod's training code. It sends progress reports until the pod is deleted, hangs or crashes.
func (s *simulation) runTraining(ctx context.Context, random *rand.Rand, k key) {
	fault := pick(random, "", "", "", podStoppedReporting, podStoppedReporting, podUnready, podUnready, podCrashed)
	faultAt, skew := s.elapsed()+randomDuration(random, time.Minute), pick(random, 0, time.Hour, -time.Hour)
	started, lastReport, survived := s.elapsed(), time.Now(), false
	for sleep(ctx, reportInterval-randomDuration(random, reportInterval/2)) {
		pod := s.server.get(k)
		if pod == nil || pod.GetDeletionTimestamp() != nil {
			return
		}
		if fault != "" && faultAt < s.elapsed() && s.elapsed() < trainingFaultPeriod && s.injectFault(pod, podFault{kind: fault, since: lastReport}) {
			s.waitForStop(ctx, k)
			return
		}
		lastReport = time.Now()
		s.report(ctx, pod, skew)
		if !survived && started < s.outage.Start && s.outage.End < s.elapsed() && s.outage.End-s.outage.Start > time.Minute {
			survived = true
			s.count("kept running during outage: " + s.outage.Kind)
		}
	}
}

// injectFault simulates a hang or crash in a pod. It returns true if the fault was injected.
func (s *simulation) injectFault(pod *object, fault podFault) bool {
	k := key{resource: pods, name: pod.GetName()}
	s.server.mu.Lock()
	job := s.checker.getOwningTrainJob(pod)
	// The controller cannot distinguish a hung pod from a starting pod unless it has observed the pod as ready.
	seenReady := job != nil && job.Status.Attempt != nil && job.Status.Attempt.ReadyTime.After(pod.GetCreationTimestamp().Time)
	if job == nil || (fault.kind == podUnready && (s.inFaultPeriod() || !seenReady)) {
		s.server.mu.Unlock()
		return false
	}
	s.checker.faults[pod.GetUID()] = fault
	s.checker.histories[job.UID].faultyPods = append(s.checker.histories[job.UID].faultyPods, k.name)
	s.server.mu.Unlock()

	s.count(fault.kind)
	s.tracef("%s: %s", fault.kind, k)
	const notReady = `"conditions":[{"type":"Ready","status":"False","reason":"ContainersNotReady"}]`
	switch fault.kind {
	case podUnready:
		s.patch(actorKubelet, k, `{"status":{`+notReady+`}}`)
	case podCrashed:
		exited := fmt.Sprintf(`{"name":"node","state":{"terminated":{"exitCode":1,"finishedAt":%s}}}`, toJSON(metav1.Now()))
		s.patch(actorKubelet, k, `{"status":{"phase":"Failed",`+notReady+`,"containerStatuses":[`+exited+`]}}`)
	}
	return true
}

// waitForStop checks that a hung pod is stopped within stallDetectionTimeout after the progress deadline. Injected faults
// can prevent hang detection, so the timeout starts after they end.
func (s *simulation) waitForStop(ctx context.Context, k key) {
	faultsEnd := max(faultPeriod+backoffGracePeriod, s.outage.End)
	if s.outage.Kind != outageUnreachable {
		faultsEnd = max(faultsEnd, s.outage.End+backoffGracePeriod)
	}
	job := s.server.trainJob(s.server.get(key{resource: trainJobs, name: s.server.get(k).GetLabels()[jobset.JobSetNameKey]}))
	if !sleep(ctx, max(faultsEnd-s.elapsed(), 0)+getProgressDeadline(job)+stallDetectionTimeout) {
		return
	}
	s.server.mu.Lock()
	defer s.server.mu.Unlock()
	pod := s.server.objects[k]
	if pod == nil || pod.GetDeletionTimestamp() != nil {
		return
	}
	job, fault := s.checker.getOwningTrainJob(pod), s.checker.faults[pod.GetUID()]
	if job != nil && getOutcome(job) == "" &&
		(fault.kind == podUnready || (fault.kind == podStoppedReporting && job.Status.LastProgressTime != nil)) {
		s.checker.addViolationf("TrainJob %s was not stopped within %v of fault %q in %s",
			job.Name, time.Since(fault.since).Round(time.Second), fault.kind, k)
	}
}

func getProgressDeadline(job *trainer.TrainJob) time.Duration {
	if seconds := getEffectiveLimits(job).ProgressDeadlineSeconds; seconds != nil {
		return time.Duration(*seconds) * time.Second
	}
	return 0
}

// getOwningTrainJob returns the existing TrainJob that a pod or Job belongs to, or nil.
func (c *checker) getOwningTrainJob(o *object) *trainer.TrainJob {
	job := c.server.trainJob(c.server.objects[key{resource: trainJobs, name: o.GetLabels()[jobset.JobSetNameKey]}])
	if job == nil {
		return nil
	}
	if js := c.getChild(jobSets, job); js == nil || string(js.GetUID()) != o.GetLabels()[jobset.JobSetUIDKey] {
		return nil
	}
	return job
}

// checkJobUpdate validates a Job update. The only allowed update is stopping the Job, and only if its pod has made no
// progress within the progress deadline.
func (c *checker) checkJobUpdate(write change) {
	want := write.before.DeepCopy()
	must(unstructured.SetNestedField(want.Object, int64(1), "spec", "activeDeadlineSeconds"))
	if !reflect.DeepEqual(want.Object["spec"], write.after.Object["spec"]) {
		c.addViolationf("unexpected update to %s: only activeDeadlineSeconds may change", write.key)
	}
	fault, job := c.faults[c.lastPods[write.before.GetUID()]], c.getOwningTrainJob(write.before)
	switch {
	case fault.kind == "":
		c.addViolationf("%s was stopped although its pod is healthy", write.key)
	// Timestamps in the status are rounded down to a second.
	case job != nil && time.Since(fault.since) < getProgressDeadline(job)-time.Second:
		c.addViolationf("%s was stopped before the progress deadline: last healthy %v ago", write.key, time.Since(fault.since))
	}
	c.count("stopped: " + fault.kind)
}

// checkNoFalsePositive checks that a status update does not report a stall or failure for a healthy TrainJob or pod.
func (c *checker) checkNoFalsePositive(h *history, job *trainer.TrainJob) {
	status := &job.Status
	expired := getOutcome(job) == progressDeadlineExceeded || (status.Stall != nil && status.Stall.DeadlineExceeded)
	if (expired || status.LastFailure != nil) && len(h.faultyPods) == 0 {
		c.addViolationf("healthy TrainJob %s has stall %s and lastFailure %s", job.Name, toJSON(status.Stall), toJSON(status.LastFailure))
	} else if f := status.LastFailure; f != nil && f.Reason == trainer.FailureError && !slices.Contains(h.faultyPods, f.Pod) {
		c.addViolationf("TrainJob %s reports healthy pod %s in status.lastFailure", job.Name, f.Pod)
	}
}
