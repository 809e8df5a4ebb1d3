package network

// Call tracks a sender's only outstanding request and its deadline. The zero value has no outstanding request.
type Call struct {
	id    uint64
	until int64
}

const requestTimeoutMs = 1000

// Begin starts a request with the default timeout and returns its ID.
func (c *Call) Begin(now int64) uint64 { return c.BeginUntil(now + requestTimeoutMs) }

// BeginUntil starts a request with a deadline and returns its ID.
func (c *Call) BeginUntil(deadline int64) uint64 {
	c.id++
	c.until = deadline
	return c.id
}

// Busy reports whether a request is outstanding and has not timed out.
func (c *Call) Busy(now int64) bool { return c.until > now }

// Superseded reports whether the sender has started a later request.
func (c *Call) Superseded(id uint64) bool { return c.id != id }

// Abandoned reports whether a request has ended, timed out or been superseded.
func (c *Call) Abandoned(id uint64, now int64) bool { return c.Superseded(id) || !c.Busy(now) }

// Cancel ends the outstanding request, so that its response is ignored.
func (c *Call) Cancel() { c.until = 0 }

// Done ends a request and reports whether the sender was still waiting for the response.
func (c *Call) Done(id uint64) bool {
	if c.Superseded(id) || c.until == 0 {
		return false
	}
	c.until = 0
	return true
}
