package auth

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"

	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

var (
	// ErrUnauthenticated is returned for a request without valid credentials.
	ErrUnauthenticated = errors.New("authentication required; sign in, or provide a valid bearer token or client certificate")
	// ErrTooManyRequests is returned when authentication or authorization is rate limited.
	ErrTooManyRequests = errors.New("too many requests, please try again later")
)

// User identifies the client that sent a request.
type User struct {
	Name   string
	UID    string
	Groups []string
	Extra  map[string][]string
}

// Tenant returns the key for per-tenant request limits. All ServiceAccounts in a namespace share
// one key, because a tenant can create any number of ServiceAccounts.
func (u *User) Tenant() string {
	if strings.HasPrefix(u.Name, "system:serviceaccount:") {
		namespace, _, _ := strings.CutLast(u.Name, ":")
		return namespace
	}
	return u.Name
}

// MaxConcurrentReviews is the maximum number of concurrent authorization checks per tenant.
const MaxConcurrentReviews = 16

// Resource identifies the API resource in an authorization check for the "get" verb.
type Resource struct {
	Group       string
	Name        string
	Subresource string
}

var (
	// TrainJobs is the resource that a user must be able to get in order to read history records.
	TrainJobs = Resource{Group: trainer.GroupName, Name: "trainjobs"}
	// PodLogs is the resource that a user must be able to get in order to read stored container logs.
	PodLogs = Resource{Name: "pods", Subresource: "log"}
)

// Namespace identifies a namespace. Its UID distinguishes it from earlier and later ones with the same name.
type Namespace struct {
	Name string
	UID  types.UID
}

// AllNamespaces selects cluster-wide permissions.
var AllNamespaces = Namespace{}

// Loopback grants full access to clients on the same host, such as kubectl port-forward, and denies
// all other clients.
type Loopback struct{}

// Authenticate returns ErrUnauthenticated unless both the client address and the Host header are
// loopback addresses. Checking the Host header prevents DNS rebinding attacks.
func (Loopback) Authenticate(r *http.Request) (*User, error) {
	forwarded := r.Header.Get("X-Forwarded-For") != "" || r.Header.Get("Forwarded") != "" // local proxies can relay requests
	if forwarded || !IsLoopback(r.RemoteAddr) || !IsLoopback(r.Host) {
		return nil, ErrUnauthenticated
	}
	return &User{}, nil
}

// CanGet always returns true.
func (Loopback) CanGet(context.Context, *User, Resource, Namespace) (bool, error) { return true, nil }

// IsLoopback reports whether address, with or without a port, is localhost or a loopback IP address.
func IsLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = strings.Trim(address, "[]")
	}
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}
