package pgregex

// Meter accounts for one statement's memory, and says when the statement must end.
//
// A refusal sticks: once Charge has failed or Stop has returned true, matching ends early and its
// result means nothing. The caller must check for a refusal before it uses a result.
type Meter interface {
	// Charge takes n bytes (below 0: gives them back) and reports whether it got them.
	Charge(n int64) bool
	// Held returns what is charged, as a mark for Release.
	Held() int64
	// Release gives back what was charged since Held returned mark.
	Release(mark int64)
	// Stop checks for cancellation, and reports whether the work must end.
	Stop() bool
	// Refused reports whether there is a refusal. Unlike Stop, it is cheap enough for every step.
	Refused() bool
	// Refusal returns why the work had to end, and forgets it.
	Refusal() error
}

// grow is Charge for callers that return errors.
func grow(meter Meter, n int64) error {
	if meter.Charge(n) {
		return nil
	}
	return meter.Refusal()
}
