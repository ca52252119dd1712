package browser

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/test/util/harness"
)

// waitFor waits until a JavaScript expression is true in a loaded page. Unlike chromedp.Poll, it continues across navigations.
func waitFor(t *testing.T, ctx context.Context, expression string) {
	t.Helper()
	harness.Eventually(t, harness.Timeout, func() string {
		ok, err := chromedp.Run(ctx, chromedp.Evaluate[bool](`document.readyState === "complete" && Boolean(`+expression+`)`))
		if !ok {
			return fmt.Sprintf("%s is not true (error: %v)", expression, err)
		}
		return ""
	})
}

// follow clicks an element and waits for the page that it opens.
func follow(t *testing.T, ctx context.Context, selector string) {
	t.Helper()
	from := evaluate[string](t, ctx, "location.href")
	runActions(t, ctx, chromedp.Click(chromedp.CSS(selector)))
	waitFor(t, ctx, fmt.Sprintf("location.href !== %q", from))
}

func TestFilterByLocalDate(t *testing.T) {
	for zone, tc := range map[string]struct{ date, start, end string }{
		"Pacific/Honolulu": {date: "2026-02-10", start: "2026-02-10T10:00:00Z", end: "2026-02-11T10:00:00Z"},
		"Asia/Kathmandu":   {date: "2026-02-10", start: "2026-02-09T18:15:00Z", end: "2026-02-10T18:15:00Z"},
		// This day has 25 hours, because daylight saving time ends at its midnight.
		"America/Santiago": {date: "2025-04-05", start: "2025-04-05T03:00:00Z", end: "2025-04-06T04:00:00Z"},
	} {
		t.Run(zone, func(t *testing.T) {
			start, err := time.Parse(time.RFC3339, tc.start)
			harness.Must(t, err)
			end, err := time.Parse(time.RFC3339, tc.end)
			harness.Must(t, err)

			baseURL, db := startServer(t)
			for name, created := range map[string]time.Time{
				"early": start.Add(-time.Second), "first": start, "last": end.Add(-time.Second), "late": end,
			} {
				s := newSample(t, "dates", name, now.Sub(created), 1)
				s.createPods()
				harness.Must(t, db.Write(t.Context(), []history.Change{s.Change}))
			}

			ctx := newTab(t)
			_, err = chromedp.Call(ctx, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: zone})
			harness.Must(t, err)
			expectDay := func() {
				t.Helper()
				expectTexts(t, ctx, ".jobs tbody time", tc.date+" 23:59:59", tc.date+" 00:00:00")
				if got := evaluate[string](t, ctx, `document.forms[0].after.value + " " + document.forms[0].before.value`); got != tc.date+" "+tc.date {
					t.Errorf("the form has the dates %q, want %s in both fields", got, tc.date)
				}
			}

			runActions(t, ctx, chromedp.Navigate(baseURL),
				chromedp.SetValue(chromedp.CSS("[name=after]"), tc.date), chromedp.SetValue(chromedp.CSS("[name=before]"), tc.date))
			follow(t, ctx, "button.primary")
			expectDay()

			evaluate[string](t, ctx, fmt.Sprintf(`location.href = "/?after=%[1]s&before=%[1]s"`, tc.date))
			waitFor(t, ctx, `/^\?after=[\d-]+T/.test(location.search)`)
			expectDay()
		})
	}
}

func TestBackRestoresFilters(t *testing.T) {
	baseURL, _ := startServer(t)
	ctx := newTab(t)
	runActions(t, ctx, chromedp.Navigate(baseURL+"/?namespace=llm"), chromedp.SetValue(chromedp.CSS("[name=namespace]"), "vision"),
		chromedp.SendKeys(chromedp.CSS("[name=text]"), "vit "))
	follow(t, ctx, "button.primary")
	expectTexts(t, ctx, ".jobs tbody a", "vit-large")

	evaluate[bool](t, ctx, "history.back(), true")
	waitFor(t, ctx, `location.search === "?namespace=llm" && document.forms[0].namespace.value === "llm" && document.forms[0].text.value === ""`)
}

func TestCompareAcrossPages(t *testing.T) {
	baseURL, db := startServer(t)
	var changes []history.Change
	for i := range 60 {
		s := newSample(t, "sweep", fmt.Sprintf("trial-%02d", i), time.Duration(i+1)*time.Minute, 1)
		s.createPods()
		changes = append(changes, s.Change)
	}
	harness.Must(t, db.Write(t.Context(), changes))

	ctx := newTab(t)
	runActions(t, ctx, chromedp.EmulateViewport(phoneWidth, 800), chromedp.Navigate(baseURL+"/?namespace=sweep"),
		chromedp.Click(chromedp.CSS(`[value="trial-25-uid"]`)))
	waitFor(t, ctx, `scrollY > 0 && document.querySelector("#compare").getBoundingClientRect().top === 0`)

	follow(t, ctx, "[rel=next]")
	runActions(t, ctx, chromedp.Click(chromedp.CSS(`[value="trial-55-uid"]`)))
	follow(t, ctx, "[rel=prev]")
	expectTexts(t, ctx, "tr:has(:checked) a, #compare [role=status]", "trial-25 and trial-55", "trial-25")

	follow(t, ctx, "#compare button")
	expectTexts(t, ctx, ".compare thead a", "trial-55", "trial-25")

	runActions(t, ctx, chromedp.Navigate(baseURL+"/?text=trial-2"))
	checkPage(t, ctx, "selection")
	runActions(t, ctx, chromedp.Click(chromedp.CSS("#compare [type=reset]")))
	expectTexts(t, ctx, "tr:has(:checked) a, tr:has(:disabled) a, #compare [role=status]", "Select two TrainJobs.")
}

// markup would end each kind of element and attribute in which the pages show text, if it were not escaped.
const markup = `"'></title></svg></pre><img src=x><script>1</script>`

// expectOnlyText checks that the page shows markup as text, and has no element from it.
func expectOnlyText(t *testing.T, ctx context.Context) {
	t.Helper()
	expectTexts(t, ctx, "body img, body script")
	if text := evaluate[string](t, ctx, "document.body.textContent"); !strings.Contains(text, "<img src=x>") {
		t.Errorf("the page does not show the markup as text:\n%s", text)
	}
}

func TestMarkupStaysText(t *testing.T) {
	baseURL, db := startServer(t)
	s := newSample(t, "markup", "markup", time.Hour, 1, markup)
	s.TrainJob.Labels = map[string]string{markup: markup}
	s.TrainJob.Spec.Trainer.Image = new(markup)
	s.start(time.Minute)
	s.train(10*time.Minute, 10)
	for _, point := range s.ProgressHistory {
		point.Metrics[markup] = "1"
		point.Metrics["loss"+markup] = "nan"
		point.Metrics["note"] = markup
	}
	s.fail(0, markup, 1, markup)
	s.setState("Failed", markup, markup)
	s.Summary.Name = markup
	harness.Must(t, db.Write(t.Context(), []history.Change{s.Change}))

	ctx := newTab(t)
	browserErrors := watchBrowserErrors(t, ctx)
	runActions(t, ctx, chromedp.Navigate(baseURL+"/jobs/markup-uid"))
	expectOnlyText(t, ctx)
	expectTexts(t, ctx, "figure:nth-child(3) .chart > title", markup+" over time")

	runActions(t, ctx, chromedp.Navigate(baseURL), chromedp.Click(chromedp.CSS(`[value="markup-uid"]`)),
		chromedp.Click(chromedp.CSS(`[value="llama-tune-3-uid"]`)))
	expectOnlyText(t, ctx)
	expectTexts(t, ctx, "#compare [role=status]", markup+" and llama-tune-3")

	follow(t, ctx, "#compare button")
	expectOnlyText(t, ctx)
	if all := browserErrors(); len(all) > 0 {
		t.Errorf("unexpected browser errors: %q", all)
	}
}
