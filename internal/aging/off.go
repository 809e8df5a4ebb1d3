//go:build !planted

package aging

const enabled = false
