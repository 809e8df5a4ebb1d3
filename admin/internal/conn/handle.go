package conn

// Handle lets the packages that extend admin reach the Cluster inside an admin.Cluster. It has no exported field or method, so embedding it adds
// nothing to the public API.
type Handle struct{ cluster *Cluster }

// NewHandle returns a Handle for c.
func NewHandle(c *Cluster) Handle { return Handle{c} }

func (h Handle) unwrap() *Cluster { return h.cluster }

// Of returns the Cluster of a value that embeds a Handle.
func Of(v interface{ unwrap() *Cluster }) *Cluster { return v.unwrap() }
