package browser

import (
	"context"
	_ "embed"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	cdpruntime "github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/trainjob/controller/pkg/history"
)

//go:embed checks.js
var checksScript string

// pages maps a screenshot name to the path of the page.
var pages = map[string]string{
	"list":            "/",
	"job":             "/jobs/llama-tune-2-uid",
	"recovered":       "/jobs/llama-tune-1-uid",
	"diff":            "/diff?job=llama-tune-1-uid&job=llama-tune-2-uid",
	"diverged":        "/jobs/conformer-uid",
	"diff-diverged":   "/diff?job=conformer-uid&job=whisper-small-uid",
	"unknown":         "/jobs/detr-ablation-uid",
	"diff-unknown":    "/diff?job=detr-ablation-uid&job=conformer-uid",
	"invalid":         "/?labelSelector=owner:ana",
	"nowhere":         "/nowhere",
	"deleted":         "/jobs/whisper-small-uid",
	"stalled":         "/jobs/vit-large-uid",
	"unscheduled":     "/jobs/stable-diffusion-xl-dreambooth-full-resolution-uid",
	"empty":           "/?text=nothing",
	"usage-day":       "/usage?since=7d",
	"usage-nodes":     "/usage?by=node",
	"usage-trainjobs": "/usage?by=trainjob",
	"usage-invalid":   "/usage?since=soon",
	"error":           "/jobs/missing",
}

// emulate sets the color scheme and the viewport width in pixels.
func emulate(ctx context.Context, colorScheme string, width int64) error {
	features := []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: colorScheme}}
	if _, err := chromedp.Call(ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: features}); err != nil {
		return err
	}
	return chromedp.Do(ctx, chromedp.EmulateViewport(width, 800))
}

// watchBrowserErrors collects script exceptions and browser log entries, such as Content-Security-Policy violations.
func watchBrowserErrors(t *testing.T, ctx context.Context) func() []string {
	t.Helper()
	var mu sync.Mutex
	var all []string
	if err := chromedp.Listen(ctx, func(event any) {
		mu.Lock()
		defer mu.Unlock()
		switch e := event.(type) {
		case *log.EventEntryAdded:
			all = append(all, e.Entry.Text)
		case *cdpruntime.EventExceptionThrown:
			all = append(all, e.ExceptionDetails.Text)
		}
	}); err != nil {
		t.Fatal(err)
	}
	return func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(all)
	}
}

var (
	update        = flag.Bool("update", false, "update the screenshots in docs/images")
	screenshotDir = flag.String("screenshots", "", "directory in which to save a screenshot of every page that is checked")
)

// phoneWidth is the width of a small phone, in CSS pixels.
const phoneWidth = 360

// TestPages checks the accessibility and layout of every page. With -update, it also replaces the screenshots that exist in
// docs/images, which have names such as history-list-dark-phone.png.
func TestPages(t *testing.T) {
	baseURL, _ := startServer(t)
	for name, path := range pages {
		t.Run(name, func(t *testing.T) {
			ctx := newTab(t)
			browserErrors := watchBrowserErrors(t, ctx)
			runActions(t, ctx, chromedp.Navigate(baseURL+path))
			checkPage(t, ctx, name)

			status := map[string]string{"error": "404", "nowhere": "404", "invalid": "400", "usage-invalid": "400"}[name]
			for _, message := range browserErrors() {
				if status == "" || !strings.Contains(message, status) {
					t.Errorf("unexpected browser error: %s", message)
				}
			}
		})
	}
}

// checkPage checks the accessibility and layout of the current page in both color schemes, on a desktop and on a phone.
func checkPage(t *testing.T, ctx context.Context, name string) {
	t.Helper()
	for _, colorScheme := range []string{"light", "dark"} {
		for device, width := range map[string]int64{"desktop": 1280, "phone": phoneWidth} {
			if err := emulate(ctx, colorScheme, width); err != nil {
				t.Fatal(err)
			}

			file := "history-" + name + "-" + colorScheme + "-" + device + ".png"
			inDocs := filepath.Join("..", "..", "..", "docs", "images", file)
			if _, err := os.Stat(inDocs); *update && err == nil {
				saveScreenshot(t, ctx, name, inDocs)
			}
			if *screenshotDir != "" {
				saveScreenshot(t, ctx, name, filepath.Join(*screenshotDir, file))
			}

			if violations := evaluate[[]string](t, ctx, checksScript); len(violations) > 0 {
				t.Errorf("unexpected accessibility or layout violations on page %s in %s mode on %s:\n%s",
					name, colorScheme, device, strings.Join(violations, "\n"))
			}
		}
	}
}

func saveScreenshot(t *testing.T, ctx context.Context, page, file string) {
	t.Helper()
	screenshot, err := takeScreenshot(ctx, page)
	if err == nil {
		err = os.WriteFile(file, screenshot, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// takeScreenshot returns a PNG image. That of the recovered TrainJob is for the README, so it ends after the timeline.
func takeScreenshot(ctx context.Context, page string) ([]byte, error) {
	if page != "recovered" {
		return chromedp.Run(ctx, chromedp.FullScreenshot(100))
	}

	const script = `[innerWidth, Math.ceil(document.querySelector("#timeline").getBoundingClientRect().bottom) + 12]`
	size, err := chromedp.Run(ctx, chromedp.Evaluate[[2]int64](script))
	if err != nil {
		return nil, err
	}
	if err := chromedp.Do(ctx, chromedp.EmulateViewport(size[0], size[1])); err != nil {
		return nil, err
	}

	return chromedp.Run(ctx, chromedp.CaptureScreenshot())
}

func evaluate[T any](t *testing.T, ctx context.Context, script string) T {
	t.Helper()
	result, err := chromedp.Run(ctx, chromedp.Evaluate[T](script))
	if err != nil {
		t.Fatal(err)
	}
	return result
}

// expectTexts checks that the elements that match a CSS selector have the expected text.
func expectTexts(t *testing.T, ctx context.Context, selector string, want ...string) {
	t.Helper()
	script := fmt.Sprintf(`[...document.querySelectorAll(%q)].map((e) => e.textContent.trim().replace(/\s+/g, " "))`, selector)
	if got := evaluate[[]string](t, ctx, script); !slices.Equal(got, want) {
		t.Errorf("text of %s = %q, want %q", selector, got, want)
	}
}

func runActions(t *testing.T, ctx context.Context, actions ...chromedp.Action[chromedp.Void]) {
	t.Helper()
	if err := chromedp.Do(ctx, actions...); err != nil {
		t.Fatal(err)
	}
}

func TestJobPage(t *testing.T) {
	baseURL, _ := startServer(t)
	ctx := newTab(t)
	runActions(t, ctx, chromedp.Navigate(baseURL+pages["job"]))
	const cause = exception + " (rank 19, node gpu-pool-07)"
	expectTexts(t, ctx, "#outcome h2", cause)
	expectTexts(t, ctx, "#outcome dl div:nth-child(-n+5)", "CategoryError", "ReasonError", "Pod index2", "Rank19", "Nodegpu-pool-07")
	expectTexts(t, ctx, "#outcome pre", strings.Join(strings.Fields(traceback), " "))
	expectTexts(t, ctx, "#timeline h3, [id^=failure-] summary",
		"Attempt 1", "OOMKilled: the container's memory limit is 640Gi (pod 1, node gpu-pool-06)",
		"Attempt 2", "Hang at data.py:23 in load_batch (rank 24, node gpu-pool-08)",
		"Attempt 3", cause)
	expectTexts(t, ctx, ".overall rect",
		"Scheduling for 14m", "Starting for 3m", "Running for 42m", "Restarting for 6m", "Running for 35m", "Suspended for 25m",
		"Scheduling for 4m", "Starting for 3m", "Running for 30m", "Stalled for 14m", "Restarting for 6m", "Running for 22m")
	expectTexts(t, ctx, `dt[title^="Time spent"] + dd`, "49m", "2h 23m", "26m") // Queue time, run time and time lost.

	runActions(t, ctx, chromedp.Navigate(baseURL+pages["unscheduled"]))
	expectTexts(t, ctx, "#outcome h2, dt[title] + dd, .overall rect", "Failed: DeadlineExceeded", "30m", "0s", "Scheduling for 30m")
	if outcome := evaluate[string](t, ctx, `outcome.textContent`); !strings.Contains(outcome, "Insufficient nvidia.com/gpu") {
		t.Errorf("got outcome %q, want it to contain the scheduler's message", outcome)
	}

	runActions(t, ctx, chromedp.Navigate(baseURL+pages["deleted"]))
	expectTexts(t, ctx, "#outcome h2, #pods .state", "Deleted while running", "Deleted", "Deleted")
}

func TestListSortAndRefresh(t *testing.T) {
	baseURL, db := startServer(t)
	ctx := newTab(t)
	const names = ".jobs tbody a"
	runActions(t, ctx, chromedp.EmulateViewport(1280, 800), chromedp.Navigate(baseURL+"/?namespace=llm"),
		chromedp.Click(chromedp.CSS(`a[href*="sort=runTime"]`)), chromedp.WaitVisible(chromedp.CSS(`[aria-sort] a[href*="sort=runTime"]`)))
	expectTexts(t, ctx, names, "llama-tune-1", "llama-tune-2", "llama-tune-3")
	expectTexts(t, ctx, `[data-label="Run time"]`, "3h 20m", "2h 23m", "1h 8m")
	runActions(t, ctx, chromedp.Click(chromedp.CSS(`[aria-sort] a`)), chromedp.WaitVisible(chromedp.CSS(`[aria-sort=ascending]`)),
		chromedp.Click(chromedp.CSS(`input[value="llama-tune-2-uid"]`)))

	added := newSample(t, "llm", "llama-tune-4", time.Minute, 2)
	added.createPods()
	if err := db.Write(t.Context(), []history.Change{added.Change}); err != nil {
		t.Fatal(err)
	}
	runActions(t, ctx, chromedp.WaitVisible(chromedp.CSS(`input[value="llama-tune-4-uid"]`)))
	expectTexts(t, ctx, names, "llama-tune-4", "llama-tune-3", "llama-tune-2", "llama-tune-1")
	expectTexts(t, ctx, "tr:has(:checked) a", "llama-tune-2")
	expectTexts(t, ctx, "#counts a", "4 All", "1 Pending", "0 Suspended", "1 Running", "0 Stalled", "1 Complete", "1 Failed",
		"0 Deleted before finishing", "0 Unknown outcome")
}

// isVisibleScript is a JavaScript function that reports whether the last occurrence of a text in an element is neither
// clipped nor beside the viewport.
const isVisibleScript = `(selector, text) => {
	const element = document.querySelector(selector);
	const start = element.firstChild.data.lastIndexOf(text);
	const range = new Range();
	range.setStart(element.firstChild, start);
	range.setEnd(element.firstChild, start + text.length);
	const box = range.getBoundingClientRect();
	return box.bottom <= element.getBoundingClientRect().bottom && box.right <= innerWidth;
}`

func TestCauseOfLongError(t *testing.T) {
	for cause, tc := range map[string]struct{ reason, message string }{
		"i/o timeout":       {reason: "ImagePullBackOff", message: pullError},
		"Permission denied": {reason: "FailedMount", message: mountError},
	} {
		baseURL, db := startServer(t)
		blocked := newSample(t, "blocked", "llama", time.Minute, 2)
		blocked.block(tc.reason, tc.message)
		if err := db.Write(t.Context(), []history.Change{blocked.Change}); err != nil {
			t.Fatal(err)
		}

		for device, width := range map[string]int64{"desktop": 1280, "phone": phoneWidth} {
			t.Run(cause+" on "+device, func(t *testing.T) {
				ctx := newTab(t)
				isVisible := func(selector string) bool {
					return evaluate[bool](t, ctx, fmt.Sprintf("(%s)(%q, %q)", isVisibleScript, selector, cause))
				}

				runActions(t, ctx, chromedp.EmulateViewport(width, 800), chromedp.Navigate(baseURL+"/?namespace=blocked"))
				if isVisible(".cause small") {
					t.Error("the list shows the whole message, want its first lines")
				}
				runActions(t, ctx, chromedp.Click(chromedp.CSS(".cause summary")))
				if !isVisible(".cause small") {
					t.Error("the list hides the cause after a click")
				}

				runActions(t, ctx, chromedp.Navigate(baseURL+"/jobs/llama-uid"))
				if !isVisible("#outcome p") {
					t.Error("the TrainJob's page hides the cause")
				}
				if got := evaluate[int64](t, ctx, "document.documentElement.scrollWidth"); got > width {
					t.Errorf("the TrainJob's page is %dpx wide, want at most %dpx", got, width)
				}
				if text := evaluate[string](t, ctx, "document.body.textContent"); strings.Contains(text, "HIDDEN") {
					t.Errorf("the TrainJob's page has a secret: %s", text)
				}
			})
		}
	}
}

// focusedElementScript is a JavaScript expression for the name of the focused element.
const focusedElementScript = `(() => { const e = document.activeElement; ` +
	`return e.getAttribute("aria-label") || (e.labels?.[0] ?? e).textContent.trim() })()`

func TestKeyboardNavigation(t *testing.T) {
	ctx := newTab(t)
	baseURL, _ := startServer(t)
	runActions(t, ctx, chromedp.EmulateViewport(1280, 800), chromedp.Navigate(baseURL))
	var order []string
	for range 5 {
		if err := chromedp.Do(ctx, chromedp.KeyEvent(kb.Tab)); err != nil {
			t.Fatal(err)
		}
		name, err := chromedp.Run(ctx, chromedp.Evaluate[string](focusedElementScript))
		if err != nil {
			t.Fatal(err)
		}
		order = append(order, name)
	}
	if want := []string{"Skip to content", "TrainJob history", "GPU usage", "Auto-refresh", "10 All"}; !slices.Equal(order, want) {
		t.Errorf("got tab order %q, want %q", order, want)
	}
	// Search, select two TrainJobs and compare them using only the keyboard.
	for _, step := range []struct {
		name string
		do   chromedp.Action[chromedp.Void]
	}{
		{"move focus out of the filters", chromedp.Focus(chromedp.CSS("main"))},
		{"focus the search box", chromedp.KeyEvent("/")},
		// chromedp sends the character separately from the key event, so preventDefault does not suppress it.
		{"clear the search box", chromedp.Clear(chromedp.CSS("input:focus[type=search]"))},
		{"search", chromedp.KeyEvent("llama" + kb.Enter)},
		{"wait for the results", chromedp.WaitVisible(chromedp.CSS(".buttons a"))},
		{"focus the first TrainJob", chromedp.Focus(chromedp.CSS(`input[value="llama-tune-1-uid"]`))},
		{"select the first TrainJob", chromedp.KeyEvent(" ")},
		{"focus the second TrainJob", chromedp.Focus(chromedp.CSS(`input[value="llama-tune-2-uid"]`))},
		{"select the second TrainJob", chromedp.KeyEvent(" ")},
		{"focus the compare button", chromedp.Focus(chromedp.CSS("#compare button"))},
		{"compare", chromedp.KeyEvent(kb.Enter)},
		{"wait for the diff", chromedp.WaitVisible(chromedp.CSS(".compare"))},
	} {
		if err := chromedp.Do(ctx, step.do); err != nil {
			t.Fatalf("failed to %s: %v", step.name, err)
		}
	}
	heading, err := chromedp.Run(ctx, chromedp.Text(chromedp.CSS("h1")))
	if err != nil || heading != "Compare TrainJobs" {
		t.Errorf("got heading %q (error: %v), want the heading of the diff page", heading, err)
	}
}

func TestGapPages(t *testing.T) {
	baseURL, db := startServer(t)
	ctx := newTab(t)
	runActions(t, ctx, chromedp.Navigate(baseURL+pages["stalled"]))
	for _, ago := range [][2]time.Duration{{1000 * time.Hour, 100 * time.Minute}, {time.Hour, 5 * time.Minute}} {
		if err := db.RecordWatched(t.Context(), now.Add(-ago[0]), now.Add(-ago[1])); err != nil {
			t.Fatal(err)
		}
	}

	// The warning appears on a page that is already open.
	runActions(t, ctx, chromedp.WaitVisible(chromedp.CSS("#stale p")), chromedp.WaitVisible(chromedp.CSS("#gaps")))
	expectTexts(t, ctx, ".overall rect:last-of-type", "Unobserved for 5m")
	expectTexts(t, ctx, "#metrics p.muted:last-child", history.MarkExplanation)
	checkPage(t, ctx, "stale-job")

	runActions(t, ctx, chromedp.Navigate(baseURL))
	expectTexts(t, ctx, "#stale b", "This page is out of date.")
	checkPage(t, ctx, "stale-list")
}

func TestChartOfALossThatExplodes(t *testing.T) {
	baseURL, db := startServer(t)
	run := newSample(t, "llm", "exploded", 4*time.Hour, 2)
	run.start(time.Minute)
	run.train(2*time.Hour, 60)
	points := run.ProgressHistory
	for i, value := range []string{"3e7", "nan"} {
		points[len(points)-2+i].Metrics["loss"] = value
	}
	if err := db.Write(t.Context(), []history.Change{run.Change}); err != nil {
		t.Fatal(err)
	}

	ctx := newTab(t)
	runActions(t, ctx, chromedp.Navigate(baseURL+"/diff?job=exploded-uid&job=llama-tune-1-uid"))
	const script = `document.querySelector(".chart .run-a path").getBBox().height`
	if height := evaluate[float64](t, ctx, script); height < 50 {
		t.Errorf("the healthy curve spans %v%% of the chart's height, want at least half", height)
	}
	checkPage(t, ctx, "exploded")
}
