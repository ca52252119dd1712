package progress

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/time/rate"
	authenticationv1 "k8s.io/api/authentication/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	utilcache "k8s.io/apimachinery/pkg/util/cache"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/util/httpserver"
)

// Keys in UserInfo.Extra that a TokenReview returns for a pod-bound token.
const (
	extraPodName = "authentication.kubernetes.io/pod-name"
	extraPodUID  = "authentication.kubernetes.io/pod-uid"
)

const (
	// maxTokenBytes is the maximum size of a bearer token. A typical service account token is 1 to 2 kB.
	maxTokenBytes = 16 << 10
	// maxCachedTokens is the maximum number of entries in the token cache. Each entry uses about 350 bytes.
	maxCachedTokens = 100_000
	// maxCacheTTL matches the lifetime of the projected service account tokens.
	maxCacheTTL = time.Hour

	// minTokenInterval is the shortest expected token rotation interval for a pod. The kubelet
	// rotates tokens after 48 minutes.
	minTokenInterval = 10 * time.Minute
)

var (
	podsResource = corev1.SchemeGroupVersion.WithResource("pods")
	jobKind      = schema.GroupKind{Group: batchv1.GroupName, Kind: "Job"}
)

// errUnavailable is returned to the client when its token could not be verified.
var errUnavailable = &apierrors.StatusError{ErrStatus: metav1.Status{
	Status:  metav1.StatusFailure,
	Code:    http.StatusServiceUnavailable,
	Reason:  metav1.StatusReasonServiceUnavailable,
	Message: "unable to verify the token, please try again later",
	Details: &metav1.StatusDetails{RetryAfterSeconds: 5},
}}

// identity is the result of verifying a token.
type identity struct {
	trainJobUID types.UID
	podName     string
	podUID      types.UID
	// attempt is the attempt that the pod belongs to.
	attempt int32
}

// authenticator verifies bearer tokens and maps them to TrainJobs.
type authenticator struct {
	Config
	// cache maps a hash of the audience and the token to an identity.
	cache   *utilcache.LRUExpireCache
	reviews *httpserver.ReviewLimiter
	// perPodLimiter limits how often each pod can use a new token. It is keyed by pod UID.
	perPodLimiter *httpserver.RateLimiter
}

func newAuthenticator(cfg Config) *authenticator {
	return &authenticator{
		Config:        cfg,
		cache:         utilcache.NewLRUExpireCacheWithClock(maxCachedTokens, cfg.Clock),
		reviews:       httpserver.NewReviewLimiter(),
		perPodLimiter: httpserver.NewRateLimiter(rate.Every(minTokenInterval), 1),
	}
}

// authenticate returns the sender if the request's token is valid for the named TrainJob. If the
// error is a StatusError, the caller should return it to the client unchanged. Any other error
// means that an API request failed, which is an outage.
func (a *authenticator) authenticate(r *http.Request, namespace, name string) (identity, error) {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	token = strings.TrimSpace(token)
	if !strings.EqualFold(scheme, "Bearer") || token == "" {
		return identity{}, newForbiddenError(name, "missing bearer token; use the token file specified by KUBEFLOW_TRAINER_SERVER_TOKEN")
	}
	if len(token) > maxTokenBytes {
		return identity{}, newForbiddenError(name, "token size of %d bytes exceeds the limit of %d", len(token), maxTokenBytes)
	}

	audience := trainjob.ProgressAudience(namespace, name)
	key := sha256.Sum256([]byte(audience + "\x00" + token))
	if cached, found := a.cache.Get(key); found && a.podExists(namespace, cached.(identity)) {
		return cached.(identity), nil
	}

	ttl, err := validateUnverifiedClaims(token, audience, a.Clock.Now())
	if err != nil {
		return identity{}, newForbiddenError(name, "%v", err)
	}

	// An empty cache would make a valid token fail its review, and count against its client.
	if !a.HasSynced() {
		return identity{}, errUnavailable
	}

	var id identity
	limitErr := a.reviews.Do(r, func(ctx context.Context) (failed bool) {
		if id, err = a.review(ctx, token, namespace, name); err != nil {
			return apierrors.IsForbidden(err)
		}
		if _, found := a.cache.Get(key); found {
			return false // Another rank in the pod sent the same token concurrently, or the pod cache is stale.
		}

		a.cache.Add(key, id, ttl)
		// A tenant can request any number of valid tokens for a pod, so additional tokens count
		// against the rate limit.
		return a.perPodLimiter.Reserve(string(id.podUID), a.Clock.Now(), 1) > 0
	})
	if errors.Is(limitErr, httpserver.ErrOverloaded) {
		return identity{}, errUnavailable // Any client can cause an overload, so it must not pause the progress deadlines.
	}
	if limitErr != nil {
		return identity{}, limitErr
	}

	return id, err
}

// podExists reports whether the pod that a token is bound to is in the informer cache.
func (a *authenticator) podExists(namespace string, id identity) bool {
	cached, _, _ := a.CachedPods.GetByKey(namespace + "/" + id.podName)
	pod, err := meta.Accessor(cached)
	return err == nil && pod.GetUID() == id.podUID
}

// validateUnverifiedClaims inspects the unverified claims of a JWT, so that clearly invalid tokens
// are rejected without an API request. It returns how long the TokenReview result can be cached.
func validateUnverifiedClaims(token, audience string, now time.Time) (time.Duration, error) {
	var claims struct {
		Audience any     `json:"aud"` // a string or a list of strings (RFC 7519)
		Expiry   float64 `json:"exp"`
	}

	errMalformed := errors.New("the token is not a service account token")
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return 0, errMalformed
	}

	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil || json.Unmarshal(payload, &claims) != nil {
		return 0, errMalformed
	}

	list, _ := claims.Audience.([]any)
	if claims.Audience != any(audience) && !slices.Contains(list, any(audience)) {
		return 0, fmt.Errorf("the token was not issued for the audience %s", audience)
	}

	remaining := claims.Expiry - float64(now.Unix())
	if remaining <= 0 {
		return 0, errors.New("the token has expired; reload the token file before each report")
	}

	return time.Duration(min(remaining, maxCacheTTL.Seconds())) * time.Second, nil
}

// review verifies a token and returns its TrainJob and its pod. API errors are not wrapped,
// so that they are not returned to the client as StatusErrors.
func (a *authenticator) review(ctx context.Context, token, namespace, name string) (identity, error) {
	audience := trainjob.ProgressAudience(namespace, name)
	review, err := a.TokenReviews.Create(ctx, &authenticationv1.TokenReview{
		Spec: authenticationv1.TokenReviewSpec{Token: token, Audiences: []string{audience}},
	}, metav1.CreateOptions{})
	if err != nil {
		return identity{}, fmt.Errorf("failed to create TokenReview: %v", err)
	}

	user := review.Status.User
	podName := user.Extra[extraPodName]
	podUID := user.Extra[extraPodUID]
	isBoundToPod := len(podName) == 1 && len(podUID) == 1 && podName[0] != "" && podUID[0] != ""

	switch {
	// An authenticator that does not support audiences accepts a token without returning any audiences.
	case !review.Status.Authenticated || !slices.Contains(review.Status.Audiences, audience):
		return identity{}, newForbiddenError(name, "the token is not valid for the audience %s", audience)
	case !strings.HasPrefix(user.Username, "system:serviceaccount:"+namespace+":"):
		return identity{}, newForbiddenError(name, "the token does not belong to a service account in namespace %s", namespace)
	case !isBoundToPod:
		return identity{}, newForbiddenError(name, "the token is not bound to a pod")
	}

	pod, err := a.Pods.Resource(podsResource).Namespace(namespace).Get(ctx, podName[0], metav1.GetOptions{})
	isReplaced := err == nil && string(pod.UID) != podUID[0]
	if apierrors.IsNotFound(err) || isReplaced {
		return identity{}, newForbiddenError(name, "the token is bound to pod %q, which no longer exists", podName[0])
	}
	if err != nil {
		return identity{}, fmt.Errorf("failed to get pod %q: %v", podName[0], err)
	}

	errNotOwned := newForbiddenError(name, "pod %q does not belong to TrainJob %q", pod.Name, name)
	job := metav1.GetControllerOfNoCopy(pod)
	if job == nil || schema.FromAPIVersionAndKind(job.APIVersion, job.Kind).GroupKind() != jobKind {
		return identity{}, errNotOwned
	}

	jobSet, err := a.JobSets.JobSets(namespace).Get(pod.Labels[jobset.JobSetNameKey])
	if err != nil || string(jobSet.UID) != pod.Labels[jobset.JobSetUIDKey] {
		return identity{}, errNotOwned
	}

	owner := trainjob.GetTrainJobOwner(jobSet)
	if owner == nil || owner.Name != name {
		return identity{}, errNotOwned
	}

	return identity{trainJobUID: owner.UID, podName: pod.Name, podUID: pod.UID, attempt: trainjob.AttemptFromLabels(pod.Labels)}, nil
}
