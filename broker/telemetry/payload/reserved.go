package payload

// Reserved reports whether the key of an attribute could be mistaken for the identity of a client: for an attribute that the OTLP forwarder adds, or
// for a label that Prometheus derives from those attributes. It ignores case and punctuation, because backends convert names such as client.id and
// client_id to the same label.
func Reserved(key []byte) bool {
	canonical := make([]byte, 0, 64)
	for _, c := range key {
		if lower := c | 0x20; 'a' <= lower && lower <= 'z' {
			canonical = append(canonical, lower)
		} else if '0' <= c && c <= '9' {
			canonical = append(canonical, c)
		}
	}
	switch string(canonical) {
	case "clientinstanceid", "clientid", "clientsoftwarename", "clientsoftwareversion", "clientsourceaddress", "clientsourceport",
		"principal", "brokerid", "clusterid", "servicenamespace", "servicename", "serviceinstanceid", "job", "instance":
		return true
	}
	return false
}
