package ledger

import (
	"encoding/binary"
	"errors"
)

// A ledger is stored as a sequence of varints, because a report decodes one for each TrainJob. This is a stored format.

var errDamaged = errors.New("the ledger is damaged")

// flags returns the flags in the order of their bits.
func (l *Ledger) flags() [5]*bool {
	return [...]*bool{&l.UsesGPUs, &l.HasFailed, &l.Uncertain, &l.FrozenUncertain, &l.FailuresUncertain}
}

// Encode returns the stored form of the ledger.
func (l *Ledger) Encode() (data []byte) {
	add := func(numbers ...int64) {
		for _, n := range numbers {
			data = binary.AppendVarint(data, n)
		}
	}

	var bits int64
	for i, flag := range l.flags() {
		if *flag {
			bits |= 1 << i
		}
	}

	add(bits, l.Start, l.End, l.FrozenUntil, int64(l.FrozenAttempt), int64(len(l.Intervals)))
	for _, i := range l.Intervals {
		add(int64(i.Phase), i.Start-l.Start, i.End-i.Start, i.GPUs)
	}

	for _, f := range l.Failures {
		add(int64(f.Attempt), f.Time-l.Start)
		for _, text := range []string{f.Node, f.Reason} {
			add(int64(len(text)))
			data = append(data, text...)
		}
	}

	return data
}

// Decode replaces l with the result of Encode, and reuses its slices.
func (l *Ledger) Decode(data []byte) error {
	d := decoder{rest: data}
	bits := d.number()
	for i, flag := range l.flags() {
		*flag = bits&(1<<i) != 0
	}

	l.Start = d.number()
	l.End = d.number()
	l.FrozenUntil = d.number()
	l.FrozenAttempt = int32(d.number())

	l.Intervals = l.Intervals[:0]
	for range d.upTo(len(data)) {
		i := Interval{Phase: Phase(d.upTo(int(Stopping))), Start: l.Start + d.number()}
		i.End = i.Start + d.number()
		i.GPUs = d.number()
		l.Intervals = append(l.Intervals, i)
	}

	l.Failures = l.Failures[:0]
	for len(d.rest) > 0 {
		l.Failures = append(l.Failures, Failure{Attempt: int32(d.number()), Time: l.Start + d.number(), Node: d.text(), Reason: d.text()})
	}

	return d.err
}

// decoder returns only zero values after an error.
type decoder struct {
	rest []byte
	err  error
}

func (d *decoder) fail() { *d = decoder{err: errDamaged} }

func (d *decoder) number() int64 {
	value, size := binary.Varint(d.rest)
	if size <= 0 {
		d.fail()
		return 0
	}

	d.rest = d.rest[size:]
	return value
}

func (d *decoder) upTo(limit int) int {
	value := d.number()
	if value < 0 || value > int64(limit) {
		d.fail()
		return 0
	}
	return int(value)
}

func (d *decoder) text() string {
	size := d.upTo(len(d.rest) - 1)
	if size > len(d.rest) {
		d.fail()
		return ""
	}

	text := string(d.rest[:size])
	d.rest = d.rest[size:]
	return text
}
