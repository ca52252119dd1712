// Package inspect turns a TrainJob and what belongs to it into what people want to read:
// where the job stands and what it waits for (StatusOf), what happened when (TimelineOf),
// and where each part of its pods comes from (Origins).
//
// It knows how a JobSet, its Jobs, its pods and their events show what is wrong, and how
// little of it may be there: everything but the job itself may be missing, because it is
// gone, not there yet, or not for the reader's eyes. It must not know of clients, clocks
// and screens: its input is objects that somebody has read, its output is data that can be
// printed as JSON.
package inspect
