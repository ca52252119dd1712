// Package server serves the process's Prometheus metrics. They name the namespaces of all tenants,
// so by default they are served over TLS, and only to users who can get the non-resource URL
// /metrics.
//
// The package sends TokenReviews and SubjectAccessReviews itself, because k8s.io/apiserver would
// double the size of the controller binary.
package server

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/pflag"
	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	certutil "k8s.io/client-go/util/cert"
	"k8s.io/klog/v2"

	"github.com/trainjob/controller/pkg/metrics"
	"github.com/trainjob/controller/pkg/util/httpserver"
)

const path = "/metrics"

// Options holds the values of the command-line flags. See AddFlags for their descriptions.
type Options struct {
	Secure      bool
	BindAddress string
}

// AddFlags adds the flags to fs, with the current values as defaults.
func (o *Options) AddFlags(fs *pflag.FlagSet) {
	fs.BoolVar(&o.Secure, "metrics-secure", o.Secure,
		"Serve /metrics over HTTPS on --metrics-bind-address, to users who are authorized to get that URL. "+
			"If false, serve it over HTTP on --bind-address, without authentication.")
	fs.StringVar(&o.BindAddress, "metrics-bind-address", o.BindAddress,
		"Address (host:port) on which to serve /metrics over HTTPS, with a self-signed certificate.")
}

// Validate returns an error if a flag is invalid.
func (o *Options) Validate() error {
	if o.Secure && !httpserver.IsAddress(o.BindAddress) {
		return fmt.Errorf("invalid --metrics-bind-address %q: must be host:port, such as :8443", o.BindAddress)
	}
	return nil
}

// Start serves the metrics until stop is called. If o.Secure is false, it adds them to insecure instead.
func (o *Options) Start(ctx context.Context, config *rest.Config, insecure *http.ServeMux) (stop func(), err error) {
	if !o.Secure {
		insecure.Handle("GET "+path, metrics.Handler())
		return func() {}, nil
	}

	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return nil, err
	}

	cert, key, err := certutil.GenerateSelfSignedCertKey("localhost", nil, nil)
	if err != nil {
		return nil, fmt.Errorf("failed to generate the metrics certificate: %w", err)
	}

	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, err
	}

	mux := http.NewServeMux()
	mux.Handle("GET "+path, withAuthorization(client, metrics.Handler()))

	server, err := httpserver.Start(ctx, &http.Server{
		Addr:         o.BindAddress,
		Handler:      mux,
		TLSConfig:    &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12},
		ReadTimeout:  10 * time.Second,
		WriteTimeout: 30 * time.Second,
		IdleTimeout:  time.Minute,
	}, httpserver.Options{ShutdownTimeout: time.Second})
	if err != nil {
		return nil, fmt.Errorf("--metrics-bind-address: %w", err)
	}

	klog.FromContext(ctx).Info("Serving metrics", "address", server.Address())
	return func() { server.Stop(ctx) }, nil
}

// withAuthorization passes only authorized requests to next. Scrapes are infrequent, so the reviews
// are not cached.
func withAuthorization(client kubernetes.Interface, next http.Handler) http.Handler {
	limiter := httpserver.NewReviewLimiter()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		code := http.StatusUnauthorized
		if token, found := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer "); found && token != "" {
			limitErr := limiter.Do(r, func(ctx context.Context) (failed bool) {
				var err error
				if code, err = authorize(ctx, client, token); err != nil {
					klog.FromContext(ctx).V(2).Info("Failed to authorize a metrics request", "err", err)
				}
				return code != http.StatusOK
			})
			if limitErr != nil {
				code = http.StatusTooManyRequests
			}
		}

		if code != http.StatusOK {
			http.Error(w, http.StatusText(code)+": metrics require the token of a user with the ClusterRole trainjob-metrics-reader", code)
			return
		}

		next.ServeHTTP(w, r)
	})
}

// authorize returns the HTTP status code for a request with the given bearer token.
func authorize(ctx context.Context, client kubernetes.Interface, token string) (int, error) {
	identity, err := client.AuthenticationV1().TokenReviews().Create(ctx,
		&authenticationv1.TokenReview{Spec: authenticationv1.TokenReviewSpec{Token: token}}, metav1.CreateOptions{})
	if err != nil {
		return http.StatusServiceUnavailable, err
	}
	if !identity.Status.Authenticated {
		return http.StatusUnauthorized, nil
	}

	user := identity.Status.User
	access := &authorizationv1.SubjectAccessReview{Spec: authorizationv1.SubjectAccessReviewSpec{
		User:                  user.Username,
		UID:                   user.UID,
		Groups:                user.Groups,
		Extra:                 map[string]authorizationv1.ExtraValue{},
		NonResourceAttributes: &authorizationv1.NonResourceAttributes{Verb: "get", Path: path},
	}}

	for key, value := range user.Extra {
		access.Spec.Extra[key] = authorizationv1.ExtraValue(value)
	}

	if access, err = client.AuthorizationV1().SubjectAccessReviews().Create(ctx, access, metav1.CreateOptions{}); err != nil {
		return http.StatusServiceUnavailable, err
	}
	if !access.Status.Allowed {
		return http.StatusForbidden, nil
	}

	return http.StatusOK, nil
}
