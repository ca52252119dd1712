package harness

import "testing"

func TestGuideReadsCommandsAndWhatTheyPrint(t *testing.T) {
	sections := Guide(t, "first-hour.md")
	if len(sections) < 5 {
		t.Fatalf("%d sections with commands, want those of the whole hour", len(sections))
	}
	shown := 0
	for _, s := range sections {
		if len(s.Shown) != len(s.Blocks) {
			t.Errorf("section %q has %d blocks and shows the output of %d", s.Heading, len(s.Blocks), len(s.Shown))
		}
		for _, text := range s.Shown {
			if text != "" {
				shown++
			}
		}
	}
	if shown < 5 {
		t.Errorf("the page shows the output of %d blocks, want most", shown)
	}
}

func TestShowsWantsEachLineInItsOrder(t *testing.T) {
	const printed = "NAME    STATE\na       Running\nb       Pending   12s\n"
	for shown, want := range map[string]bool{
		"":                          true,
		"NAME STATE\nb Pending …\n": true,
		"a Running\n":               true,
		"b Pending\n":               false,
		"a Running\nNAME STATE\n":   false,
		"c …\n":                     false,
	} {
		var spoken testing.T
		Shows(&spoken, printed, shown)
		if spoken.Failed() == want {
			t.Errorf("%q is taken: %v, want %v", shown, !spoken.Failed(), want)
		}
	}
}
