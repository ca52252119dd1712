package browser

import (
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/life"
)

func TestUsagePage(t *testing.T) {
	baseURL, _ := startServer(t)
	ctx := newTab(t)
	runActions(t, ctx, chromedp.EmulateViewport(1280, 800), chromedp.Navigate(baseURL))
	follow(t, ctx, `header a[href="/usage"]`)
	expectTexts(t, ctx, "#usage tbody th", "llm", "vision", "speech", "TOTAL")

	// The rest needs only the keyboard.
	press := func(selector, keys, wantInURL string) {
		t.Helper()
		runActions(t, ctx, chromedp.Focus(chromedp.CSS(selector)), chromedp.KeyEvent(keys+kb.Enter))
		waitFor(t, ctx, `location.href.includes("`+wantInURL+`")`)
	}
	runActions(t, ctx, chromedp.Focus(chromedp.CSS("[name=by]")), chromedp.KeyEvent("No"))
	press("[name=since]", "2d", "by=node&label=&since=2d")
	expectTexts(t, ctx, "#usage tbody th", "cpu-pool-08", "gpu-pool-06", "gpu-pool-07", "gpu-pool-08", "TOTAL")

	press(`#usage a[href*="gpu-pool-06"]`, "", "by=trainjob&node=gpu-pool-06&since=2d")
	expectTexts(t, ctx, "#usage tbody th", "llm/llama-tune-2", "TOTAL")
	hours := evaluate[string](t, ctx, `document.querySelector("#days .legend").innerText`)

	press("#usage a", "", "/jobs/llama-tune-2-uid")
	if got := evaluate[string](t, ctx, `document.querySelector("#gpu-hours").innerText`); !strings.HasSuffix(got, strings.ReplaceAll(hours, "~", "")) {
		t.Errorf("the TrainJob's page has %q, and the usage page %q", got, hours)
	}
}

func TestUsageOfAMonth(t *testing.T) {
	baseURL, db := startServer(t)
	if err := db.Write(t.Context(), life.Month(builders.Epoch)); err != nil {
		t.Fatal(err)
	}

	ctx := newTab(t)
	runActions(t, ctx, chromedp.Navigate(baseURL+"/usage?since=2026-02-01&until=2026-03-01"))
	expectTexts(t, ctx, "#usage tbody th", "nlp", "vision", "speech", "TOTAL")
	checkPage(t, ctx, "usage")
}

func TestRefreshKeepsTheFocus(t *testing.T) {
	baseURL, db := startServer(t)
	ctx := newTab(t)
	runActions(t, ctx, chromedp.EmulateViewport(1280, 400), chromedp.Navigate(baseURL),
		chromedp.Focus(chromedp.CSS(`a[href="/jobs/llama-tune-1-uid"]`)))

	// Going back through the rows scrolls each control toward the sticky Compare bar.
	const isUncovered = `(() => {
		const box = document.activeElement.getBoundingClientRect();
		return box.top >= document.querySelector("#compare").getBoundingClientRect().bottom && box.bottom <= innerHeight;
	})()`
	for _, name := range []string{"detr-ablation", "llama-tune-2", "whisper-small", "conformer", "vit-large"} {
		runActions(t, ctx, chromedp.Focus(chromedp.CSS(`a[href="/jobs/`+name+`-uid"]`)))
		waitFor(t, ctx, isUncovered)
	}

	added := newSample(t, "llm", "newest", time.Minute, 2)
	added.createPods()
	if err := db.Write(t.Context(), []history.Change{added.Change}); err != nil {
		t.Fatal(err)
	}
	waitFor(t, ctx, `document.querySelector('input[value="newest-uid"]')`)
	waitFor(t, ctx, isUncovered)

	runActions(t, ctx, chromedp.KeyEvent(kb.Enter))
	waitFor(t, ctx, `location.pathname === "/jobs/vit-large-uid"`)
}
