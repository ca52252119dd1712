package trainjob

import (
	"math/rand"
	"strings"
	"testing"
	"unicode/utf8"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/builders"
)

// choices is a source of random numbers that the fuzzer writes, a byte for each.
type choices struct{ left []byte }

func (*choices) Seed(int64) {}

func (c *choices) Int63() int64 {
	next := byte(1)
	if len(c.left) > 0 {
		next, c.left = c.left[0], c.left[1:]
	}
	return int64(next) << 32 // small numbers are drawn from the upper half
}

// FuzzStatus lets the fuzzer steer the walk of TestPromisesHoldOnEveryPath, and then ends the
// job with any message, which has to fit into a status.
func FuzzStatus(f *testing.F) {
	for seed := range int64(4) {
		path := make([]byte, 300)
		rand.New(rand.NewSource(seed)).Read(path)
		f.Add(path, "ü\x00\"€", uint16(seed*4000))
	}
	f.Fuzz(func(t *testing.T, path []byte, text string, times uint16) {
		source := &choices{path[:min(len(path), 1000)]}
		w := &walk{t: t, random: rand.New(source), now: builders.Epoch}
		w.job = builders.TrainJob("a", builders.TTL(60), builders.Deadline(600), builders.Suspended(w.one(2)))
		for len(source.left) > 0 {
			w.observe()
			w.othersWrite()
		}
		message := strings.Repeat(strings.ToValidUTF8(text[:min(len(text), 16)], "?"), int(times))
		next := Next(w.job, Observed{Failure: &Cause{trainer.ReasonDeadlineExceeded, message}}, w.now)
		w.checkState(next)
		w.checkWrite(next)
		if len(next.Message) > maxMessage || !utf8.ValidString(next.Message) {
			t.Errorf("the message has %d bytes, or a part of a character", len(next.Message))
		}
	})
}
