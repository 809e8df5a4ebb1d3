package lint

import (
	"slices"
	"strings"
)

// layersFile is the path of this file, for use in messages.
const layersFile = "internal/tools/lint/layers.go"

// layers lists the top-level directories from bottom to top. A package may import the packages of its own directory and of lower layers. Directories
// in the same layer are independent of each other: a broker, for example, reaches the controllers only over the network.
//
// If a package needs something from a higher layer, move the shared part down, or let the code that wires the two together pass it in.
var layers = [][]string{
	{"internal"},
	{"config", "protocol"},
	{"metadatalog"},
	{"security", "snapshot"},
	{"listener"},
	{"broker", "migration", "quorum"},
	{"admin", "node"},
	{"console", publicTestPackage},
	{"cmd"},
	{"integration"},
}

// publicTestPackage starts whole nodes, so it does not belong to the layer of its parent directory. It cannot move, because its path is public API.
const publicTestPackage = "broker/kvorumtest"

// layerOf returns the entry of layers that contains a package, and the index of its layer. The index is -1 if there is no such entry.
func layerOf(dir string) (owner string, layer int) {
	owner, _, _ = strings.Cut(dir, "/")
	if under(dir, publicTestPackage) {
		owner = publicTestPackage
	}
	return owner, slices.IndexFunc(layers, func(owners []string) bool { return slices.Contains(owners, owner) })
}

// under reports whether path is one of dirs or below one.
func under(path string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return path == dir || strings.HasPrefix(path, dir+"/") })
}
