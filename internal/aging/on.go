//go:build planted

package aging

var enabled bool

// Enable shortens all ages. Call it before a node starts.
func Enable() { enabled = true }
