package main

import (
	"net"
	"path/filepath"
	"strings"
	"testing"
)

func TestAllReduceSumMismatch(t *testing.T) {
	ours, theirs := net.Pipe()
	defer ours.Close()
	go func() {
		_, _ = receive(theirs)
		_ = send(theirs, 0)
	}()
	err := (&group{peers: []net.Conn{ours}}).step(world{rank: 1, size: 2}, 3)
	if err == nil || !strings.Contains(err.Error(), "got all-reduce sum 0, want 1006") {
		t.Errorf("got error %v, want a sum mismatch", err)
	}
}

func TestCheckFiles(t *testing.T) {
	file := filepath.Join(t.TempDir(), "data", "set")
	t.Setenv("STORAGE_URI", "hf://a")
	if err := run([]string{"-prepare", file}); err != nil {
		t.Fatal(err)
	}
	for needs, want := range map[string]bool{file + "=hf://a": true, file + "=hf://b": false, file + "-not=hf://a": false} {
		if err := (options{needs: needs}).checkFiles(); (err == nil) != want {
			t.Errorf("checkFiles() with -needs=%s: error = %v, wantErr %t", needs, err, !want)
		}
	}
}
