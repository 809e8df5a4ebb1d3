//go:build !race

package listener

// These functions have an effect only in race builds (socket_race_linux.go).

func raceBeforeWrite([]byte)        {}
func raceAfterRead(uintptr, []byte) {}
