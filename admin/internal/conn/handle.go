package conn

// Holder is a *Cluster, or a value that embeds a Handle. Its method is unexported, so an application cannot reach the Cluster inside an admin.Cluster.
type Holder interface{ unwrap() *Cluster }

// Of returns the Cluster that h holds.
func Of(h Holder) *Cluster { return h.unwrap() }

// Handle makes the type that embeds it a Holder. It has no exported field or method, so embedding it adds nothing to the public API.
type Handle struct{ cluster *Cluster }

// NewHandle returns a Handle for c.
func NewHandle(c *Cluster) Handle { return Handle{c} }

func (h Handle) unwrap() *Cluster { return h.cluster }

func (c *Cluster) unwrap() *Cluster { return c }

// Internal implements connection.Access, so that one subject can pass its Access to another, including the shared dialer.
func (a Access) Internal() Access { return a }
