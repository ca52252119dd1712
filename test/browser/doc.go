// Package browser opens the archive's pages in a real browser: Debian's Chromium, driven by
// chromedp. It has tests only, which also take the pictures in docs/images.
//
// It is a module of its own so that the driver stays out of the others' dependencies.
package browser
