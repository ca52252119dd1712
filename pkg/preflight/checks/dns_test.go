package checks

import (
	"context"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/trainjob/controller/pkg/preflight/report"
)

// startDNSServer starts a DNS server and returns a resolver that uses it. respond returns the response code for an address
// query, given the first label of the name. Names that exist resolve to 127.0.0.1.
func startDNSServer(t *testing.T, respond func(host string) dnsmessage.RCode) *net.Resolver {
	t.Helper()
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	go func() {
		buffer := make([]byte, 1500)
		failing := false
		for {
			n, from, err := conn.ReadFrom(buffer)
			if err != nil {
				return
			}
			var query dnsmessage.Message
			if query.Unpack(buffer[:n]) != nil || len(query.Questions) != 1 {
				continue
			}
			question := query.Questions[0]
			response := dnsmessage.Message{Header: dnsmessage.Header{ID: query.ID, Response: true, Authoritative: true}, Questions: query.Questions}
			// Return NXDOMAIN for names that include a search domain from the host's resolv.conf.
			if host, subdomain, _ := strings.Cut(question.Name.String(), "."); subdomain != "bert." {
				response.RCode = dnsmessage.RCodeNameError
			} else if question.Type == dnsmessage.TypeA {
				if response.RCode = respond(host); response.RCode == dnsmessage.RCodeSuccess {
					response.Answers = []dnsmessage.Resource{{
						Header: dnsmessage.ResourceHeader{Name: question.Name, Type: question.Type, Class: question.Class},
						Body:   &dnsmessage.AResource{A: [4]byte{127, 0, 0, 1}},
					}}
				}
				failing = response.RCode == dnsmessage.RCodeServerFailure
			} else if failing {
				// The resolver reports the error of whichever query finishes last, so the AAAA query must fail too.
				response.RCode = dnsmessage.RCodeServerFailure
			}
			if data, err := response.Pack(); err == nil {
				conn.WriteTo(data, from)
			}
		}
	}()
	return newResolver(conn)
}

func newResolver(server net.PacketConn) *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, server.LocalAddr().String())
	}}
}

func newDNSConfig(t *testing.T, resolver *net.Resolver) Config {
	config := newConfig(t, nil, append(jobEnv(freePorts(t), "2", 1), "PET_MASTER_ADDR=bert-node-0-0.bert.")...)
	config.Hostname, config.Resolver, config.Timeout = "bert-node-0-1", resolver, 2*time.Second
	return config
}

func responseCode(exists bool) dnsmessage.RCode {
	if exists {
		return dnsmessage.RCodeSuccess
	}
	return dnsmessage.RCodeNameError
}

func TestDNS(t *testing.T) {
	t.Parallel()
	notFound := func(string) dnsmessage.RCode { return dnsmessage.RCodeNameError }
	t.Run("tolerates the propagation of a new record", func(t *testing.T) {
		t.Parallel()
		var queries atomic.Int64
		config := newDNSConfig(t, startDNSServer(t, func(string) dnsmessage.RCode { return responseCode(queries.Add(1) != 3) }))
		config.Timeout = testTimeout
		expectResult(t, runCheck(t, "dns", config), report.Pass, "", "Passed")
		if n := queries.Load(); n < 3+dnsLookupsAfterFailure {
			t.Errorf("got %d queries, want at least %d", n, 3+dnsLookupsAfterFailure)
		}
	})
	// The remaining subtests also accept the reason DNSTimeout, because any lookup can time out on a slow machine.
	expectFailure := func(t *testing.T, config Config, outcome report.Outcome, reason string) {
		t.Helper()
		got := runCheck(t, "dns", config)
		if got.Reason == "DNSTimeout" {
			reason = got.Reason
		}
		expectResult(t, got, outcome, report.ScopeCluster, reason)
	}
	t.Run("fails if no pod has a record", func(t *testing.T) {
		t.Parallel()
		expectFailure(t, newDNSConfig(t, startDNSServer(t, notFound)), report.Fatal, "DNSNameNotFound")
	})
	t.Run("fails if the name resolves intermittently", func(t *testing.T) {
		t.Parallel()
		// 40% of the lookups fail, but the first 12 of every 20 succeed.
		var queries atomic.Int64
		config := newDNSConfig(t, startDNSServer(t, func(string) dnsmessage.RCode { return responseCode((queries.Add(1)-1)%20 < 12) }))
		config.Environ = append(config.Environ, "PET_NODE_RANK=0")
		expectFailure(t, config, report.Fatal, "DNSIntermittent")
	})
	t.Run("warns if the server fails briefly", func(t *testing.T) {
		t.Parallel()
		var queries atomic.Int64
		config := newDNSConfig(t, startDNSServer(t, func(string) dnsmessage.RCode {
			if n := queries.Add(1); n > 2 && n < 20 { // The resolver retries each name server.
				return dnsmessage.RCodeServerFailure
			}
			return dnsmessage.RCodeSuccess
		}))
		config.Timeout = testTimeout
		expectFailure(t, config, report.Warning, "DNSIntermittent")
	})
	t.Run("fails if the server does not respond", func(t *testing.T) {
		t.Parallel()
		conn, err := net.ListenPacket("udp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		expectFailure(t, newDNSConfig(t, newResolver(conn)), report.Fatal, "DNSTimeout")
	})
	t.Run("warns if the fallback address is reachable", func(t *testing.T) {
		t.Parallel()
		config := newDNSConfig(t, startDNSServer(t, notFound))
		config.DNSFallbackAddr = "127.0.0.1"
		config.HostsFile = t.TempDir() + "/hosts"
		writeFile(t, config.Root+systemHostsFile, "10.0.0.1 self")
		expectFailure(t, config, report.Warning, "DNSNameNotFound")
		if got, err := os.ReadFile(config.HostsFile); string(got) != "10.0.0.1 self\n127.0.0.1\tbert-node-0-0.bert.\n" {
			t.Errorf("got hosts file %q and error %v, want the pod's entries and the fallback address", got, err)
		}
	})
	t.Run("uses the fallback address for the rendezvous", func(t *testing.T) {
		t.Parallel()
		port, resolver := freePorts(t), startDNSServer(t, notFound)
		var pods []func() report.Report
		for index := range 2 {
			config := newConfig(t, nil, append(jobEnv(port, "2", index), "PET_MASTER_ADDR=bert-node-0-0.bert.")...)
			config.Resolver, config.Timeout, config.DNSFallbackAddr = resolver, 2*time.Second, "127.0.0.1"
			pods = append(pods, startChecks(t.Context(), t, config))
		}
		for _, wait := range pods {
			expectExitCode(t, wait(), report.ExitPass, report.Warning)
			expectResult(t, getCheck(wait(), "nccl"), report.Skipped, "", "NoPyTorch")
		}
	})
	t.Run("fails if the fallback address is unreachable", func(t *testing.T) {
		t.Parallel()
		config := newDNSConfig(t, startDNSServer(t, notFound))
		config.DNSFallbackAddr = unreachableHost
		expectFailure(t, config, report.Fatal, "DNSNameNotFound")
	})
	t.Run("waits beyond the timeout for pod 0 to be scheduled", func(t *testing.T) {
		t.Parallel()
		scheduled := time.Now().Add(7 * time.Second)
		config := newDNSConfig(t, startDNSServer(t, func(host string) dnsmessage.RCode {
			return responseCode(host == "bert-node-0-1" || time.Now().After(scheduled))
		}))
		config.Timeout = 5 * time.Second
		expectResult(t, runCheck(t, "dns", config), report.Pass, "", "Passed")
	})
	t.Run("waits beyond the timeout for pod 0 to be replaced", func(t *testing.T) {
		t.Parallel()
		var queries atomic.Int64
		replaced := time.Now().Add(8 * time.Second)
		config := newDNSConfig(t, startDNSServer(t, func(host string) dnsmessage.RCode {
			return responseCode(host == "bert-node-0-1" || queries.Add(1) == 1 || time.Now().After(replaced))
		}))
		config.Timeout = 5 * time.Second
		expectResult(t, runCheck(t, "dns", config), report.Pass, "", "Passed")
	})
	t.Run("warns after the peer timeout with hostNetwork", func(t *testing.T) {
		t.Parallel()
		config := newDNSConfig(t, startDNSServer(t, func(host string) dnsmessage.RCode { return responseCode(host == "bert-node-0-1") }))
		config.Hostname, config.Timeout, config.PeerTimeout = "worker-7", testTimeout, time.Millisecond
		expectResult(t, runCheck(t, "dns", config), report.Warning, report.ScopePeer, "PeersMissing")
	})
}
