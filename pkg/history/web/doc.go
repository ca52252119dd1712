// Package web serves the web UI and JSON API of the history server.
//
// Package inspect interprets the stored objects, and package auth controls access to them. All
// assets are embedded in the binary, so the UI needs no build step and no external resources. Names
// and messages are untrusted input: html/template escapes them, and the Content-Security-Policy
// allows only the embedded assets.
package web
