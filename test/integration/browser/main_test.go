package browser

import (
	"context"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/trainjob/controller/pkg/history/auth"
	"github.com/trainjob/controller/pkg/history/store"
	"github.com/trainjob/controller/pkg/history/web"
	"github.com/trainjob/controller/test/util/optin"
)

// browser is the Chromium instance that all tests share. Each test opens its own tab.
var browser context.Context

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	if !optin.Enabled() {
		return optin.SkipPackage()
	}
	binary, err := ensureChromium()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(binary), chromedp.Flag("hide-scrollbars", true),
		chromedp.Env("TZ=UTC"), chromedp.Flag("lang", "en"))
	if os.Getuid() == 0 {
		options = append(options, chromedp.NoSandbox) // the sandbox does not work as root
	}
	allocator, stop := chromedp.NewExecAllocator(context.Background(), options...)
	defer stop()
	var end context.CancelFunc
	browser, end = chromedp.NewContext(allocator)
	defer end()
	if err := chromedp.Do(browser); err != nil {
		fmt.Fprintln(os.Stderr, "failed to start Chromium:", err)
		return 1
	}
	return m.Run()
}

// ensureChromium returns the path of the browser, installing the Debian package if necessary.
func ensureChromium() (string, error) {
	if path, err := exec.LookPath("chromium"); err == nil {
		return path, nil
	}
	if out, err := exec.Command(filepath.Join("..", "..", "..", "hack", "packages.sh"), "chromium", "fonts-dejavu-core").CombinedOutput(); err != nil {
		return "", fmt.Errorf("failed to install chromium (install it manually, or run the test as root on Debian): %w\n%s", err, out)
	}
	return exec.LookPath("chromium")
}

// startServer starts a history server with sample TrainJobs and returns its URL and store.
func startServer(t *testing.T) (string, *store.Store) {
	t.Helper()
	db, err := store.Open(t.Context(), filepath.Join(t.TempDir(), "history.db"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
	if err := db.Write(t.Context(), newSampleChanges(t)); err != nil {
		t.Fatal(err)
	}
	clock := clocktesting.NewFakePassiveClock(now)
	handler, err := (&web.Server{Store: db, Authorizer: auth.Loopback{}, Clock: clock}).Handler()
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL, db
}

// newTab opens a browser tab that is closed when the test finishes.
func newTab(t *testing.T) context.Context {
	t.Helper()
	ctx, closeTab := chromedp.NewContext(browser)
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	t.Cleanup(func() { cancel(); closeTab() })
	return ctx
}
