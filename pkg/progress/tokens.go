package progress

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	expiring "k8s.io/apimachinery/pkg/util/cache"
	authenticationclient "k8s.io/client-go/kubernetes/typed/authentication/v1"
	"k8s.io/client-go/metadata"
	"k8s.io/utils/clock"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"
	jobsetlisters "sigs.k8s.io/jobset/client-go/listers/jobset/v1alpha2"

	"github.com/trainjob/controller/pkg/informer"
	"github.com/trainjob/controller/pkg/trainjob"
)

// What the API server says about a token that is bound to a pod.
const (
	extraPodName = "authentication.kubernetes.io/pod-name"
	extraPodUID  = "authentication.kubernetes.io/pod-uid"
)

const (
	// maxToken is the longest token that is looked at; those of service accounts have
	// one to two kilobytes.
	maxToken = 16 << 10
	// maxTokens is how many verdicts are remembered, of about 200 bytes each.
	maxTokens = 100_000
	// maxTrust is how long a verdict is remembered at most: tokens that the kubelet
	// keeps for pods live an hour.
	maxTrust = time.Hour
	// maxChecks is how many new tokens are checked at the same time. maxQueued more wait, for
	// queueTimeout at most, and the rest is answered 503 at once: after a restart all tokens
	// are new, and those that wait must not hold the connections that the others need.
	maxChecks, maxQueued = 32, 256
	queueTimeout         = 2 * time.Second
	// checkTimeout is for the calls about one token. Waiting does not count: under overload
	// every check would begin with its time used up, and none would succeed.
	checkTimeout = 5 * time.Second
	// One address may present refusedBurst tokens that are refused by the API server, and
	// then refusedRate a second. Tokens that are taken do not count.
	refusedRate, refusedBurst = 0.2, 20
	maxAddresses              = 10_000
)

var pods = corev1.SchemeGroupVersion.WithResource("pods")

// authenticator finds out which job the sender of a report belongs to.
type authenticator struct {
	reviews authenticationclient.TokenReviewInterface
	pods    metadata.Interface
	jobSets jobsetlisters.JobSetLister
	clock   clock.PassiveClock

	// known are the UIDs of jobs, by tokenKey.
	known *expiring.LRUExpireCache
	// checks has a place for each new token that is being checked.
	checks chan struct{}
	// queued counts those that wait for a place.
	queued atomic.Int32
	// refused are the limits of addresses.
	refused *buckets
}

// tokenKey is a hash of a token and of what it was presented for. The token itself is
// not kept.
type tokenKey [sha256.Size]byte

func newAuthenticator(cfg Config) *authenticator {
	return &authenticator{
		reviews: cfg.TokenReviews, pods: cfg.Pods, jobSets: cfg.JobSets, clock: cfg.Clock,
		known:   expiring.NewLRUExpireCacheWithClock(maxTokens, cfg.Clock),
		checks:  make(chan struct{}, maxChecks),
		refused: newBuckets(refusedRate, refusedBurst, maxAddresses),
	}
}

// jobOf returns the UID of the job of this name that the request comes from a pod of.
func (a *authenticator) jobOf(r *http.Request, namespace, name string) (types.UID, error) {
	token, err := bearer(r)
	if err != nil {
		return "", errForbidden(name, err)
	}
	audience := trainjob.ProgressAudience(namespace, name)
	key := tokenKey(sha256.Sum256([]byte(audience + "\x00" + token)))
	if uid, found := a.known.Get(key); found {
		return uid.(types.UID), nil
	}
	now := a.clock.Now()
	expires, err := claimed(token, audience, now)
	if err != nil {
		return "", errForbidden(name, err)
	}
	from := address(r)
	if wait := a.refused.retryAfter(from, now); wait > 0 {
		return "", errTooMany("too many tokens from this address were refused", wait)
	}
	uid, err := a.check(r.Context(), token, namespace, name)
	if refusal := (*refusedToken)(nil); errors.As(err, &refusal) {
		a.refused.take(from, now)
		return "", errForbidden(name, refusal)
	}
	if err != nil {
		return "", errUnavailable(err)
	}
	a.known.Add(key, uid, min(expires.Sub(now), maxTrust))
	return uid, nil
}

// refusedToken says why a token does not count, to whoever has presented it.
type refusedToken struct{ why string }

func (e *refusedToken) Error() string { return e.why }

func refused(format string, args ...any) error { return &refusedToken{fmt.Sprintf(format, args...)} }

// bearer is the token of a request.
func bearer(r *http.Request) (string, error) {
	scheme, token, found := strings.Cut(r.Header.Get("Authorization"), " ")
	token = strings.TrimSpace(token)
	if !found || !strings.EqualFold(scheme, "Bearer") || token == "" {
		return "", errors.New("the request has no bearer token: send the content of the file that KUBEFLOW_TRAINER_SERVER_TOKEN names, read anew each time")
	}
	if len(token) > maxToken {
		return "", fmt.Errorf("the token has %d bytes, more than %d", len(token), maxToken)
	}
	return token, nil
}

// address of the sender, without the port.
func address(r *http.Request) string {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return r.RemoteAddr
	}
	return host
}

// claimed looks at what the token says of itself, so that what cannot count costs the API
// server nothing, and returns when it expires. Whether it is true is not known here.
func claimed(token, audience string, now time.Time) (time.Time, error) {
	var claims struct {
		Audience audiences `json:"aud"`
		Expires  float64   `json:"exp"`
	}
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return time.Time{}, errors.New("the token is not one of a service account")
	}
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil || json.Unmarshal(payload, &claims) != nil {
		return time.Time{}, errors.New("the token is not one of a service account")
	}
	if !slices.Contains(claims.Audience, audience) {
		return time.Time{}, fmt.Errorf("the token was not issued for the audience %s", audience)
	}
	if !(claims.Expires < 1<<40) { // beyond any calendar
		return time.Time{}, errors.New("the token does not say when it expires")
	}
	expires := time.Unix(int64(claims.Expires), 0)
	if !expires.After(now) {
		return time.Time{}, fmt.Errorf("the token has expired at %s: read it anew from its file for each report", expires.UTC().Format(time.RFC3339))
	}
	return expires, nil
}

// audiences are one string or several, as RFC 7519 has it.
type audiences []string

func (a *audiences) UnmarshalJSON(data []byte) error {
	var one string
	if json.Unmarshal(data, &one) == nil {
		*a = audiences{one}
		return nil
	}
	return json.Unmarshal(data, (*[]string)(a))
}

// acquire takes a place among the checks, unless too many wait for one or it takes too long.
func (a *authenticator) acquire(ctx context.Context) bool {
	defer a.queued.Add(-1)
	if a.queued.Add(1) > maxQueued {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, queueTimeout)
	defer cancel()
	select {
	case a.checks <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// check asks the API server whose token it is. A refusedToken is a verdict; any other
// error is none.
func (a *authenticator) check(ctx context.Context, token, namespace, name string) (types.UID, error) {
	if !a.acquire(ctx) {
		return "", errors.New("too many new tokens at a time")
	}
	defer func() { <-a.checks }()
	// A sender that gives up finds the verdict with its next report.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), checkTimeout)
	defer cancel()
	podName, podUID, err := a.review(ctx, token, namespace, name)
	if err != nil {
		return "", err
	}
	pod, err := a.pods.Resource(pods).Namespace(namespace).Get(ctx, podName, metav1.GetOptions{})
	if apierrors.IsNotFound(err) || (err == nil && pod.UID != podUID) {
		return "", refused("pod %q, which the token is bound to, is gone", podName)
	}
	if err != nil {
		return "", fmt.Errorf("read pod %q: %w", podName, err)
	}
	return a.owner(pod, name)
}

// review returns the pod that the token is bound to.
func (a *authenticator) review(ctx context.Context, token, namespace, name string) (string, types.UID, error) {
	audience := trainjob.ProgressAudience(namespace, name)
	answer, err := a.reviews.Create(ctx, &authenticationv1.TokenReview{
		Spec: authenticationv1.TokenReviewSpec{Token: token, Audiences: []string{audience}},
	}, metav1.CreateOptions{})
	if err != nil {
		return "", "", fmt.Errorf("review the token: %w", err)
	}
	status := answer.Status
	if !status.Authenticated {
		return "", "", refused("the token is not valid, or not for the audience %s", audience)
	}
	// An authenticator that knows no audiences takes a token whatever it is for.
	if !slices.Contains(status.Audiences, audience) {
		return "", "", refused("the token is not for the audience %s", audience)
	}
	if !strings.HasPrefix(status.User.Username, "system:serviceaccount:"+namespace+":") {
		return "", "", refused("the token is not that of a service account in namespace %s", namespace)
	}
	podName, podUID := status.User.Extra[extraPodName], status.User.Extra[extraPodUID]
	if len(podName) != 1 || len(podUID) != 1 || podName[0] == "" || podUID[0] == "" {
		return "", "", refused("the token is not bound to a pod")
	}
	return podName[0], types.UID(podUID[0]), nil
}

// owner is the UID of the job of this name that the pod belongs to.
func (a *authenticator) owner(pod *metav1.PartialObjectMetadata, name string) (types.UID, error) {
	stranger := refused("pod %q is not one of TrainJob %q", pod.Name, name)
	if !informer.ControlledBy(pod, batchv1.SchemeGroupVersion.WithKind("Job").GroupKind()) {
		return "", stranger
	}
	jobSetName, jobSetUID := pod.Labels[jobset.JobSetNameKey], pod.Labels[jobset.JobSetUIDKey]
	js, err := a.jobSets.JobSets(pod.Namespace).Get(jobSetName)
	if err != nil || jobSetUID == "" || string(js.UID) != jobSetUID {
		return "", stranger
	}
	if !informer.ControlledBy(js, trainjob.Kind) {
		return "", stranger
	}
	owner := metav1.GetControllerOfNoCopy(js)
	if owner.Name != name || owner.UID == "" {
		return "", stranger
	}
	return owner.UID, nil
}
