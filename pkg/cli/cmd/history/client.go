package history

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"time"

	"k8s.io/client-go/transport"

	"github.com/trainjob/controller/pkg/util/redact"
)

// maxHistoryResponseBytes limits the response size. It is much larger than the maximum record size.
const maxHistoryResponseBytes = 64 << 20

// historyClient is a client for the history server. It sends credentials only to the configured
// host, and only over HTTPS. It removes control characters from all responses.
type historyClient struct {
	base      *url.URL
	client    *http.Client
	namespace string
}

func (o *serverOptions) newClient() (*historyClient, error) {
	if o.url == "" {
		return nil, fmt.Errorf("history server URL is not set: use --history-url or %s", historyEnv)
	}

	base, err := url.Parse(o.url)
	if err != nil || base.Host == "" || !slices.Contains([]string{"http", "https"}, base.Scheme) {
		return nil, fmt.Errorf("invalid --history-url value %q: must be a URL such as https://history.example.com", o.url)
	}

	namespace, _, err := o.Config.ToRawKubeConfigLoader().Namespace()
	if err != nil {
		return nil, err
	}

	config := &transport.Config{}
	if base.Scheme == "https" {
		if config, err = o.transportConfig(); err != nil {
			return nil, err
		}
	} else if base.Hostname() != "localhost" && !net.ParseIP(base.Hostname()).IsLoopback() {
		return nil, fmt.Errorf("invalid --history-url value %q: must use https unless the host is localhost", o.url)
	}

	roundTripper, err := transport.New(config)
	if err != nil {
		return nil, err
	}

	return &historyClient{
		base:      base,
		namespace: namespace,
		client: &http.Client{
			Transport: roundTripper,
			Timeout:   time.Minute,
			// Do not follow redirects, because the transport would send the credentials to the
			// redirect target.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}, nil
}

// transportConfig returns the user's credentials from the kubeconfig. It omits settings that are
// specific to the API server, such as insecure-skip-tls-verify.
func (o *serverOptions) transportConfig() (*transport.Config, error) {
	restConfig, err := o.Config.ToRESTConfig()
	if err != nil {
		return nil, err
	}

	config, err := restConfig.TransportConfig()
	if err != nil {
		return nil, err
	}
	if name := config.Impersonate.UserName; name != "" {
		return nil, fmt.Errorf("cannot impersonate %q: the history server does not support --as or kubeconfig impersonation", name)
	}

	config.TLS.CAFile = o.ca
	config.TLS.CAData = nil
	config.TLS.ServerName = ""
	config.TLS.Insecure = false
	config.Username = ""
	config.Password = ""
	config.Proxy = nil

	return config, nil
}

// get sends a GET request to the history server and decodes the response.
func (c *historyClient) get(ctx context.Context, into any, query url.Values, path ...string) error {
	address := c.base.JoinPath(append([]string{"api", "v1"}, path...)...)
	address.RawQuery = query.Encode()

	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address.String(), http.NoBody)
	if err != nil {
		return err
	}

	response, err := c.client.Do(request)
	if err != nil {
		// Sanitize the error, which may quote the server certificate. Do not wrap it, or it would
		// be treated as an API server error.
		return fmt.Errorf("failed to query the history server: %s", redact.StripControl(err.Error()))
	}
	defer response.Body.Close()

	if location := response.Header.Get("Location"); location != "" {
		return fmt.Errorf("the history server redirected to %.200q: set --history-url to a URL that serves the API without a redirect", location)
	}

	body := io.LimitReader(response.Body, maxHistoryResponseBytes)
	if response.StatusCode == http.StatusOK {
		if err := decodePrintable(body, into); err != nil {
			return fmt.Errorf("failed to decode the history server response: %w", err)
		}
		return nil
	}

	var apiError struct{ Error string }
	if err := decodePrintable(body, &apiError); err != nil || apiError.Error == "" {
		return fmt.Errorf("the history server returned %d %s", response.StatusCode, http.StatusText(response.StatusCode))
	}

	return errors.New(apiError.Error)
}

// decodePrintable decodes JSON and removes control characters from all of its strings, so that they are safe
// in every output format.
func decodePrintable(r io.Reader, into any) error {
	decoder := json.NewDecoder(r)
	decoder.UseNumber()

	var value any
	if err := decoder.Decode(&value); err != nil {
		return err
	}

	data, err := json.Marshal(stripControl(value))
	if err != nil {
		return err
	}

	return json.Unmarshal(data, into)
}

func stripControl(value any) any {
	switch value := value.(type) {
	case string:
		return redact.StripControl(value)
	case []any:
		for i := range value {
			value[i] = stripControl(value[i])
		}
	case map[string]any:
		stripped := make(map[string]any, len(value))
		for key, item := range value {
			stripped[redact.StripControl(key)] = stripControl(item)
		}
		return stripped
	}

	return value
}
