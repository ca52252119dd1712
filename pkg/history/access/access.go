package access

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilcache "k8s.io/apimachinery/pkg/util/cache"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/utils/clock"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

const (
	// remembered is how long an answer of the API server counts, and refusedFor how long a token
	// that it did not know is not asked about again.
	remembered = time.Minute
	refusedFor = 10 * time.Second
	// mostRemembered answers are kept: whoever sends tokens that are none fills no more than that.
	mostRemembered = 10_000
	// asking is how many questions are asked at a time for one request.
	asking = 16
	// longestToken that is worth a question.
	longestToken = 16 << 10
)

// ErrUnknown is said to who does not say who he is, or not in a way that counts.
var ErrUnknown = errors.New("it is not known who you are: send a bearer token of the cluster, or come by the proxy that is set up for this page")

// User is who has sent a request. The zero value is this machine itself, which may see all.
type User struct {
	authenticationv1.UserInfo
	known bool
}

// Config says whom to believe.
type Config struct {
	// Core asks the API server.
	Core kubernetes.Interface
	// Tokens has bearer tokens reviewed.
	Tokens bool
	// Proxy whose word counts, nil if there is none.
	Proxy *Proxy
	Clock clock.PassiveClock
}

// Guard answers who sends a request, and what he may see. It is for several goroutines.
type Guard struct {
	Config
	users  *utilcache.LRUExpireCache // by the hash of a token
	rights *utilcache.LRUExpireCache // by user, resource and namespace
}

// New makes a Guard.
func New(config Config) *Guard {
	return &Guard{
		Config: config,
		users:  utilcache.NewLRUExpireCacheWithClock(mostRemembered, config.Clock),
		rights: utilcache.NewLRUExpireCacheWithClock(mostRemembered, config.Clock),
	}
}

// Identify says who sends a request. The error is ErrUnknown, or why the API server could not
// be asked.
func (g *Guard) Identify(r *http.Request) (*User, error) {
	if !g.Tokens && g.Proxy == nil {
		if local(r) {
			return &User{}, nil
		}
		return nil, ErrUnknown
	}
	if g.Proxy != nil {
		if user := g.Proxy.user(r, g.Clock.Now()); user != nil {
			return user, nil
		}
	}
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	token = strings.TrimSpace(token)
	if !g.Tokens || !strings.EqualFold(scheme, "Bearer") || token == "" || len(token) > longestToken {
		return nil, ErrUnknown
	}
	return g.review(r.Context(), token)
}

func (g *Guard) review(ctx context.Context, token string) (*User, error) {
	key := sha256.Sum256([]byte(token))
	if known, ok := g.users.Get(key); ok {
		if user := known.(*User); user != nil {
			return user, nil
		}
		return nil, ErrUnknown
	}
	review, err := g.Core.AuthenticationV1().TokenReviews().Create(ctx,
		&authenticationv1.TokenReview{Spec: authenticationv1.TokenReviewSpec{Token: token}}, metav1.CreateOptions{})
	if err != nil {
		return nil, fmt.Errorf("ask the API server whose token that is: %w", err)
	}
	if !review.Status.Authenticated {
		g.users.Add(key, (*User)(nil), refusedFor)
		return nil, ErrUnknown
	}
	user := &User{UserInfo: review.Status.User, known: true}
	g.users.Add(key, user, remembered)
	return user, nil
}

// May says whether a user may get the TrainJobs of a namespace; "" is all namespaces.
func (g *Guard) May(ctx context.Context, user *User, namespace string) (bool, error) {
	return g.authorize(ctx, user, authorizationv1.ResourceAttributes{Namespace: namespace, Verb: "get", Group: trainer.GroupName, Resource: "trainjobs"})
}

// MayAudit says whether a user may send audit events. The resource exists in roles only.
func (g *Guard) MayAudit(ctx context.Context, user *User) (bool, error) {
	return g.authorize(ctx, user, authorizationv1.ResourceAttributes{Verb: "create", Group: "history." + trainer.GroupName, Resource: "auditevents"})
}

func (g *Guard) authorize(ctx context.Context, user *User, what authorizationv1.ResourceAttributes) (bool, error) {
	if !user.known {
		return true, nil
	}
	// Groups and extra fields decide, too.
	who, err := json.Marshal(user.UserInfo)
	if err != nil {
		return false, err
	}
	key := sha256.Sum256(fmt.Appendf(nil, "%s %s %s", who, what.Resource, what.Namespace))
	if known, ok := g.rights.Get(key); ok {
		return known.(bool), nil
	}
	extra := map[string]authorizationv1.ExtraValue{}
	for name, values := range user.Extra {
		extra[name] = authorizationv1.ExtraValue(values)
	}
	review, err := g.Core.AuthorizationV1().SubjectAccessReviews().Create(ctx, &authorizationv1.SubjectAccessReview{
		Spec: authorizationv1.SubjectAccessReviewSpec{
			User: user.Username, UID: user.UID, Groups: user.Groups, Extra: extra,
			ResourceAttributes: &what,
		},
	}, metav1.CreateOptions{})
	if err != nil {
		return false, fmt.Errorf("ask the API server whether %s may %s %s in namespace %q: %w", user.Username, what.Verb, what.Resource, what.Namespace, err)
	}
	g.rights.Add(key, review.Status.Allowed, remembered)
	return review.Status.Allowed, nil
}

// Among are those of the namespaces whose TrainJobs a user may get; nil if those of all there
// are or ever will be.
func (g *Guard) Among(ctx context.Context, user *User, namespaces []string) ([]string, error) {
	if all, err := g.May(ctx, user, metav1.NamespaceAll); all || err != nil {
		return nil, err
	}
	may := make([]bool, len(namespaces))
	var mu sync.Mutex
	var failed error
	workqueue.ParallelizeUntil(ctx, asking, len(namespaces), func(i int) {
		allowed, err := g.May(ctx, user, namespaces[i])
		mu.Lock()
		defer mu.Unlock()
		may[i] = allowed
		if err != nil {
			failed = err
		}
	})
	if err := errors.Join(failed, ctx.Err()); err != nil {
		return nil, err
	}
	allowed := []string{}
	for i, namespace := range namespaces {
		if may[i] {
			allowed = append(allowed, namespace)
		}
	}
	return allowed, nil
}
