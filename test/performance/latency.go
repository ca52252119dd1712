package main

import (
	"context"
	"io"
	"net"
	"net/url"
	"time"

	"k8s.io/client-go/tools/clientcmd"
)

// remoteKubeconfig is like kubeconfig, but each round trip to the API server takes that much longer,
// including those of the TLS handshake. It works until ctx is canceled.
func (env *environment) remoteKubeconfig(ctx context.Context, user string, roundTrip time.Duration) (string, error) {
	server, err := url.Parse(env.cluster.RESTConfig().Host)
	if err != nil {
		return "", err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	context.AfterFunc(ctx, func() { listener.Close() })
	go forwardWithDelay(listener, server.Host, roundTrip/2)

	path, err := env.kubeconfig(user)
	if err != nil {
		return "", err
	}
	config, err := clientcmd.LoadFromFile(path)
	if err != nil {
		return "", err
	}
	for _, cluster := range config.Clusters {
		cluster.Server = "https://" + listener.Addr().String()
	}

	return path, clientcmd.WriteToFile(*config, path)
}

// forwardWithDelay forwards connections to address until the listener is closed.
func forwardWithDelay(listener net.Listener, address string, delay time.Duration) {
	for {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		server, err := net.Dial("tcp", address)
		if err != nil {
			client.Close() // The client reports the error.
			continue
		}

		go copyWithDelay(server, client, delay)
		go copyWithDelay(client, server, delay)
	}
}

// copyWithDelay delays each byte without limiting the throughput, and closes to at the end of from.
func copyWithDelay(to io.WriteCloser, from io.Reader, delay time.Duration) {
	defer to.Close()

	type packet struct {
		data []byte
		due  time.Time
	}
	inFlight := make(chan packet, 1024)
	go func() {
		defer close(inFlight)
		for {
			data := make([]byte, 32<<10)
			n, err := from.Read(data)
			inFlight <- packet{data: data[:n], due: time.Now().Add(delay)}
			if err != nil {
				return
			}
		}
	}()

	for p := range inFlight {
		time.Sleep(time.Until(p.due))
		_, _ = to.Write(p.data) // If the peer is gone, the opposite direction closes from.
	}
}
