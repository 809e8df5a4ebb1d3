package kafka

// HashCode computes Java's String.hashCode, which hashes UTF-16 code units. Kafka uses it to locate coordinators. An invalid UTF-8 byte counts as
// U+FFFD, as it does when Java decodes it.
func HashCode(s string) int32 {
	var h int32
	for _, r := range s {
		if r > 0xffff {
			r -= 0x10000
			h = 31*h + (0xd800 + r>>10)
			r = 0xdc00 + r&0x3ff
		}
		h = 31*h + r
	}
	return h
}
