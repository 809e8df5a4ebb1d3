//go:build race

package protocol

// raceEnabled is true under the race detector, which makes append(s, make(...)...) allocate twice.
const raceEnabled = true
