package main

import (
	"encoding/base64"
	"encoding/hex"
	"io"
	"runtime/debug"
	"strings"
	"time"

	"github.com/CycloneDX/cyclonedx-go"
)

// writeModules writes a CycloneDX SBOM that lists the modules recorded in the binary.
func writeModules(path string, p *program) error {
	own := component(&debug.Module{Path: p.info.Main.Path, Version: "v" + p.version})
	own.Type, own.Version = cyclonedx.ComponentTypeApplication, p.version
	bom := cyclonedx.NewBOM()
	bom.Metadata = &cyclonedx.Metadata{Timestamp: p.time.Format(time.RFC3339), Component: &own}
	parts := []cyclonedx.Component{component(&debug.Module{Path: "std", Version: p.info.GoVersion})}
	uses := []string{parts[0].BOMRef}
	for _, m := range p.modules() {
		parts = append(parts, component(m))
		uses = append(uses, parts[len(parts)-1].BOMRef)
	}
	bom.Components = &parts
	bom.Dependencies = &[]cyclonedx.Dependency{{Ref: own.BOMRef, Dependencies: &uses}}
	return writeFile(path, func(to io.Writer) error {
		return cyclonedx.NewBOMEncoder(to, cyclonedx.BOMFileFormatJSON).SetPretty(true).SetEscapeHTML(false).Encode(bom)
	})
}

func component(m *debug.Module) cyclonedx.Component {
	url := "pkg:golang/" + m.Path + "@" + m.Version
	c := cyclonedx.Component{BOMRef: url, Type: cyclonedx.ComponentTypeLibrary, Name: m.Path, Version: m.Version, PackageURL: url}
	// This is the go command's checksum of the module's files, as in go.sum.
	if sum, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(m.Sum, "h1:")); err == nil && len(sum) > 0 {
		c.Hashes = &[]cyclonedx.Hash{{Algorithm: cyclonedx.HashAlgoSHA256, Value: hex.EncodeToString(sum)}}
	}
	return c
}
