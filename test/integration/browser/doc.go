// Package browser tests the history server's web UI in Chromium, driven by chromedp. Most tests use sample
// records, and also generate the screenshots in docs/images. TestRealCluster runs TrainJobs on a control plane.
//
// It is a separate module to keep chromedp out of the main module's dependencies.
package browser
