package delegating

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/cache"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/pkg/authentication/authenticatorfactory"
	"k8s.io/apiserver/pkg/authentication/request/headerrequest"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/authorization/authorizerfactory"
	"k8s.io/apiserver/pkg/server/dynamiccertificates"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/klog/v2"
	"k8s.io/utils/lru"

	"github.com/trainjob/controller/pkg/history/auth"
	"github.com/trainjob/controller/pkg/history/namespaces"
	"github.com/trainjob/controller/pkg/util/httpserver"
)

const (
	cacheTTL = time.Minute
	// maxKnownCredentials bounds the set of credentials that are exempt from rate limiting.
	maxKnownCredentials = 10_000
	// maxDecisions bounds the cache of authorization decisions.
	maxDecisions = 8192
	// maxAuthorizations is the maximum number of concurrent SubjectAccessReviews across all tenants.
	maxAuthorizations = 1024
)

// FrontProxy configures request header authentication, like the --requestheader-* flags of kube-apiserver.
type FrontProxy struct {
	// CAFile is the CA bundle that verifies the proxy's client certificate. If it is empty, the
	// headers are ignored.
	CAFile string
	// Names lists the allowed common names of the certificate. If it is empty, any name is allowed.
	Names []string
	// UserHeader and GroupHeader are the request headers that carry the user name and groups.
	UserHeader  string
	GroupHeader string
}

// Authorizer authenticates requests and authorizes users. It is safe for concurrent use.
type Authorizer struct {
	authenticator authenticator.Request
	authorizer    authorizer.Authorizer
	reviews       *httpserver.ReviewLimiter
	accessReviews *httpserver.Semaphore
	// known holds the hashes of previously authenticated credentials. These credentials bypass the
	// rate limiter, so that a burst of requests does not affect authenticated users, even if they
	// connect through the same proxy.
	known *lru.Cache
	// decisions holds the results of CanGet by the hash of its arguments.
	decisions    *cache.LRUExpireCache
	getNamespace namespaces.Getter
}

// New returns an Authorizer for the cluster in config. It reloads the CA bundles until ctx is canceled.
func New(ctx context.Context, config *rest.Config, proxy FrontProxy) (*Authorizer, error) {
	// Use two clients with independent rate limits, so that a burst of TokenReviews cannot delay
	// SubjectAccessReviews.
	tokens, tokensErr := kubernetes.NewForConfig(config)
	client, err := kubernetes.NewForConfig(config)
	if err := errors.Join(tokensErr, err); err != nil {
		return nil, err
	}

	clientCA, err := dynamiccertificates.NewDynamicCAFromConfigMapController(
		"client-ca", metav1.NamespaceSystem, "extension-apiserver-authentication", "client-ca-file", client)
	if err != nil {
		return nil, err
	}

	backoff := &wait.Backoff{Duration: 500 * time.Millisecond, Factor: 1.5, Jitter: 0.2, Steps: 3}
	authn := authenticatorfactory.DelegatingAuthenticatorConfig{
		TokenAccessReviewClient:            tokens.AuthenticationV1(),
		TokenAccessReviewTimeout:           httpserver.ReviewTimeout,
		WebhookRetryBackoff:                backoff,
		CacheTTL:                           cacheTTL,
		ClientCertificateCAContentProvider: clientCA,
	}

	if proxy.CAFile != "" {
		proxyCA, err := dynamiccertificates.NewDynamicCAContentFromFile("request-header", proxy.CAFile)
		if err != nil {
			return nil, fmt.Errorf("failed to load the front proxy CA bundle: %w", err)
		}

		go proxyCA.Run(ctx, 1)
		authn.RequestHeaderConfig = &authenticatorfactory.RequestHeaderConfig{
			CAContentProvider:   proxyCA,
			AllowedClientNames:  headerrequest.StaticStringSlice(proxy.Names),
			UsernameHeaders:     headerrequest.StaticStringSlice{proxy.UserHeader},
			GroupHeaders:        headerrequest.StaticStringSlice{proxy.GroupHeader},
			UIDHeaders:          headerrequest.StaticStringSlice{},
			ExtraHeaderPrefixes: headerrequest.StaticStringSlice{},
		}
	}

	a := &Authorizer{
		reviews:       httpserver.NewReviewLimiter(),
		accessReviews: httpserver.NewSemaphore(maxAuthorizations, auth.MaxConcurrentReviews, 0),
		known:         lru.New(maxKnownCredentials),
		decisions:     cache.NewLRUExpireCache(maxDecisions),
	}
	if a.getNamespace, err = namespaces.NewGetter(config); err != nil {
		return nil, err
	}
	if a.authenticator, _, err = authn.New(); err != nil {
		return nil, err
	}

	// This authorizer's cache is disabled, because it identifies a namespace only by its name.
	a.authorizer, err = authorizerfactory.DelegatingAuthorizerConfig{
		SubjectAccessReviewClient: client.AuthorizationV1(),
		WebhookRetryBackoff:       backoff,
	}.New()
	if err != nil {
		return nil, err
	}

	go clientCA.Run(ctx, 1)
	return a, nil
}

// Authenticate returns the user who sent r. It returns auth.ErrTooManyRequests if r has credentials
// that have not been seen before and exceeds the limits of httpserver.ReviewLimiter. Like the API
// server, it returns auth.ErrUnauthenticated if the credentials are invalid or the TokenReview
// request fails.
func (a *Authorizer) Authenticate(r *http.Request) (*auth.User, error) {
	var certificate []byte
	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
		certificate = r.TLS.PeerCertificates[0].Raw
	}

	header := r.Header.Get("Authorization")
	if header == "" && certificate == nil {
		return nil, auth.ErrUnauthenticated
	}

	r.Header.Del("Sec-WebSocket-Protocol") // This header can contain a second token that is not in the cache key.
	key := sha256.Sum256(append([]byte(header+"\n"), certificate...))

	var info user.Info
	review := func(ctx context.Context) (failed bool) {
		response, ok, err := a.authenticator.AuthenticateRequest(r.WithContext(ctx))
		if !ok {
			klog.FromContext(ctx).V(2).Info("Rejected credentials", "client", httpserver.ClientIP(r), "err", err)
			a.known.Remove(key)
			return true
		}

		a.known.Add(key, nil)
		info = response.User
		return false
	}

	if _, known := a.known.Get(key); known {
		review(context.WithoutCancel(r.Context()))
	} else if a.reviews.Do(r, review) != nil {
		return nil, auth.ErrTooManyRequests
	}

	if info == nil {
		return nil, auth.ErrUnauthenticated
	}

	return &auth.User{Name: info.GetName(), UID: info.GetUID(), Groups: info.GetGroups(), Extra: info.GetExtra()}, nil
}

// CanGet reports whether u can get resource in namespace. It returns false if the namespace's name
// now belongs to a namespace with another UID. It caches each decision for one minute.
func (a *Authorizer) CanGet(ctx context.Context, u *auth.User, resource auth.Resource, namespace auth.Namespace) (bool, error) {
	key := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", *u, resource, namespace))
	if allowed, found := a.decisions.Get(key); found {
		return allowed.(bool), nil
	}

	allowed, err := a.review(ctx, u, resource, namespace)
	if err != nil {
		return false, err
	}
	a.decisions.Add(key, allowed, cacheTTL)

	return allowed, nil
}

// review asks the API server for the decision of CanGet.
func (a *Authorizer) review(ctx context.Context, u *auth.User, resource auth.Resource, namespace auth.Namespace) (bool, error) {
	release, ok := a.accessReviews.Acquire(ctx, u.Tenant())
	if !ok {
		return false, cmp.Or(ctx.Err(), auth.ErrTooManyRequests)
	}
	defer release()

	decision, _, err := a.authorizer.Authorize(ctx, authorizer.AttributesRecord{
		User:            (*user.DefaultInfo)(u),
		ResourceRequest: true,
		Verb:            "get",
		APIGroup:        resource.Group,
		Resource:        resource.Name,
		Subresource:     resource.Subresource,
		Namespace:       namespace.Name,
	})
	if err != nil {
		return false, fmt.Errorf("failed to check the permissions of %s in namespace %q: %w", u.Name, namespace.Name, err)
	}
	if decision != authorizer.DecisionAllow {
		return false, nil
	}
	if namespace == auth.AllNamespaces {
		return true, nil
	}

	// The name may have passed to another team, whose RoleBinding has allowed the request. If the
	// namespace still exists after the review, the review was about that namespace.
	live, err := a.getNamespace(ctx, namespace.Name)
	if err != nil {
		return false, err
	}

	return live != nil && live.UID == namespace.UID, nil
}
