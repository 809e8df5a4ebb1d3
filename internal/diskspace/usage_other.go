//go:build !linux && !darwin && !freebsd

package diskspace

import "os"

// Measure returns a zero Usage on this platform, so no limit applies.
func Measure(string) (Usage, error) { return Usage{}, nil }

func same(a, b string) bool { return a == b }

func sameDevice(string, string) bool { return false }

func allocated(*os.File) (int64, error) { return 0, nil }
