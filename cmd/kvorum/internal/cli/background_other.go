//go:build !unix

package cli

import "os"

// inBackground returns false, because only Unix terminals have a foreground process group.
func inBackground(*os.File) bool { return false }
