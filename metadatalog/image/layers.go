package image

import (
	"strconv"

	"kvorum/config"
	"kvorum/internal/kafka"
)

// Layers returns the configs in effect on a node, given its static server.properties. It also returns the dynamic configs that are stored for the
// node but ignored (config.NewLayers).
func (im *Image) Layers(id kafka.NodeID, static map[string]string) (layers config.Layers, ignored []string) {
	return im.ResolvedLayers(id, static, nil)
}

// ResolvedLayers is like Layers, but r resolves the placeholders in the dynamic configs.
func (im *Image) ResolvedLayers(id kafka.NodeID, static map[string]string, r *config.Resolver) (layers config.Layers, ignored []string) {
	stored := func(name string) map[string]string {
		if c := im.Config(Resource{Type: ResourceBroker, Name: name}); c != nil {
			return c.Values()
		}
		return nil
	}
	return r.Layers(stored(strconv.Itoa(int(id))), stored(""), static)
}
