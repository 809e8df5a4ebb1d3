package config

import (
	"path"
	"slices"
)

// directories reads the log directories and the metadata log directory.
func (p *nodeParser) directories(n *Node) {
	key := "log.dir"
	if p.set("log.dirs") {
		key = "log.dirs"
	}
	n.LogDirs = p.value(key).List
	n.DefaultLogDir = !p.set(key)
	if dir := p.value("metadata.log.dir").Text; dir != "" && n.DefaultLogDir && n.Broker == nil { // A controller stores nothing else.
		n.LogDirs = []string{dir}
		n.DefaultLogDir = false
	}
	for i, dir := range n.LogDirs {
		if j := indexOfDir(n.LogDirs[:i], dir); j >= 0 && n.Broker != nil { // a controller-only node uses only one directory
			p.fail(key, "%s: %s and %s are the same directory; list it only once", key, n.LogDirs[j], dir)
		}
	}
	if err := checkCordoned(p.value(cordonedKey).List, n.LogDirs); err != nil && n.Broker != nil {
		p.fail(cordonedKey, "%v", err)
	}
	n.MetadataLogDir = n.LogDirs[0] // neither list can be empty
	if dir := p.value("metadata.log.dir").Text; dir != "" {
		n.MetadataLogDir = dir
		if i := indexOfDir(n.LogDirs, dir); i >= 0 {
			n.MetadataLogDir = n.LogDirs[i] // use the same spelling, so that it is not treated as a separate directory
		}
	}
}

// indexOfDir returns the index of dir in dirs, comparing cleaned paths, or -1 if it is not present.
func indexOfDir(dirs []string, dir string) int {
	return slices.IndexFunc(dirs, func(other string) bool { return path.Clean(other) == path.Clean(dir) })
}
