package browser

import (
	"context"
	_ "embed"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	cdpruntime "github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

//go:embed checks.js
var checks string

// pages that everybody uses, by the names of their pictures.
var pages = map[string]string{
	"list": "/", "job": "/jobs/llama-tune-2-uid", "diff": "/diff?job=llama-tune-1-uid&job=llama-tune-2-uid",
}

// visit opens a page in a window of a width, in light or dark colours.
func visit(ctx context.Context, address, colours string, width int64) error {
	features := []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: colours}}
	if _, err := chromedp.Call(ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: features}); err != nil {
		return err
	}
	return chromedp.Do(ctx, chromedp.EmulateViewport(width, 800), chromedp.Navigate(address), chromedp.WaitReady(chromedp.CSS("main")))
}

// complaints gathers what the browser says of a page: errors of scripts, and what the policy
// has kept it from loading.
func complaints(t *testing.T, ctx context.Context) func() []string {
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

func TestEverybodyCanUseThePages(t *testing.T) {
	site := open(t)
	for name, path := range pages {
		for _, colours := range []string{"light", "dark"} {
			for device, width := range map[string]int64{"screen": 1280, "phone": 390} {
				t.Run(name+" "+colours+" "+device, func(t *testing.T) {
					ctx := tab(t)
					said := complaints(t, ctx)
					if err := visit(ctx, site+path, colours, width); err != nil {
						t.Fatal(err)
					}
					wrong, err := chromedp.Run(ctx, chromedp.Evaluate[[]string](checks))
					if err != nil {
						t.Fatal(err)
					}
					if all := slices.Concat(wrong, said()); len(all) > 0 {
						t.Errorf("%s", strings.Join(all, "\n"))
					}
				})
			}
		}
	}
}

// focused is what has the focus, in a word.
const focused = `(() => { const e = document.activeElement; return e.getAttribute("aria-label") || e.name || e.textContent.trim() })()`

func TestTheKeyboardIsEnough(t *testing.T) {
	ctx := tab(t)
	if err := visit(ctx, open(t), "light", 1280); err != nil {
		t.Fatal(err)
	}
	var order []string
	for range 5 {
		if err := chromedp.Do(ctx, chromedp.KeyEvent(kb.Tab)); err != nil {
			t.Fatal(err)
		}
		name, err := chromedp.Run(ctx, chromedp.Evaluate[string](focused))
		if err != nil {
			t.Fatal(err)
		}
		order = append(order, name)
	}
	if want := []string{"Skip to the content", "TrainJob history", "text", "namespace", "state"}; !slices.Equal(order, want) {
		t.Errorf("Tab leads to %q, want %q", order, want)
	}
	// Search, choose two, and compare them, without a mouse.
	for _, step := range []struct {
		what string
		do   chromedp.Action[chromedp.Void]
	}{
		{"leave the filters", chromedp.Focus(chromedp.CSS("main"))},
		{"go to the search", chromedp.KeyEvent("/")},
		// The driver sends the character apart from the key, so that no page can hold it back.
		{"clear it", chromedp.Clear(chromedp.CSS("input:focus[type=search]"))},
		{"search", chromedp.KeyEvent("llama" + kb.Enter)},
		{"see what was found", chromedp.WaitVisible(chromedp.CSS(".buttons a"))},
		{"go to the first", chromedp.Focus(chromedp.CSS(`input[value="llama-tune-1-uid"]`))},
		{"choose it", chromedp.KeyEvent(" ")},
		{"go to the second", chromedp.Focus(chromedp.CSS(`input[value="llama-tune-2-uid"]`))},
		{"choose it, too", chromedp.KeyEvent(" ")},
		{"go to the button", chromedp.Focus(chromedp.CSS(".below button"))},
		{"compare", chromedp.KeyEvent(kb.Enter)},
		{"see the difference", chromedp.WaitVisible(chromedp.CSS(".compare"))},
	} {
		if err := chromedp.Do(ctx, step.do); err != nil {
			t.Fatalf("%s: %v", step.what, err)
		}
	}
	heading, err := chromedp.Run(ctx, chromedp.Text(chromedp.CSS("h1")))
	if err != nil || heading != "Two jobs compared" {
		t.Errorf("%q (%v)", heading, err)
	}
}

func TestPictures(t *testing.T) {
	folder := os.Getenv("TRAINJOB_PICTURES")
	if folder == "" {
		folder = t.TempDir()
	}
	site := open(t)
	for name, path := range pages {
		for _, colours := range []string{"light", "dark"} {
			ctx := tab(t)
			if err := visit(ctx, site+path, colours, 1280); err != nil {
				t.Fatal(err)
			}
			picture, err := chromedp.Run(ctx, chromedp.CaptureScreenshot())
			if err != nil {
				t.Fatal(err)
			}
			file := filepath.Join(folder, "history-"+name+"-"+colours+".png")
			if err := os.WriteFile(file, picture, 0o644); err != nil || len(picture) < 10_000 {
				t.Errorf("%s: %d bytes (%v)", file, len(picture), err)
			}
		}
	}
}
