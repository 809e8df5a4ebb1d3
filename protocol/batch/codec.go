package batch

import (
	"fmt"
	"math"
)

// Codec is the compression codec of a batch, stored in bits 0 to 2 of its attributes (CompressionType in Apache Kafka).
type Codec int8

// The codecs. The values 5 to 7 are undefined.
const (
	None Codec = iota
	Gzip
	Snappy
	LZ4
	Zstd
)

// codecNames holds the codec names that clients configure and tools print (CompressionType.forName).
var codecNames = [...]string{"none", "gzip", "snappy", "lz4", "zstd"}

// String returns the name that clients and tools use; None is "none".
func (c Codec) String() string {
	if !c.Valid() {
		return fmt.Sprintf("codec(%d)", int8(c))
	}
	return codecNames[c]
}

// Valid reports whether the codec is defined.
func (c Codec) Valid() bool { return c >= None && int(c) < len(codecNames) }

// Codec returns the compression codec of v.
func (v View) Codec() Codec { return Codec(v.Compression()) }

// DefaultLevel selects Apache Kafka's default level for a codec: -1 for gzip, 9 for lz4 and 3 for zstd. For lz4, 9 selects the fast compressor rather
// than the ninth level.
const DefaultLevel = math.MinInt32

// Compression is a codec and a compression level. The zero value means no compression. The valid levels are the same as for compression.gzip.level
// (-1, 1 to 9), compression.lz4.level (1 to 17) and compression.zstd.level (-131072 to 22). Other values are mapped to the nearest valid level. None
// and Snappy have no level.
type Compression struct {
	Codec Codec
	Level int
}

// Default returns the Compression for c at DefaultLevel.
func (c Codec) Default() Compression { return Compression{Codec: c, Level: DefaultLevel} }

// ParseCompressionType parses the topic config compression.type (BrokerCompressionType), which is a codec name, "uncompressed" or "producer". For
// "producer", keep is true, which means that batches keep the producer's compression.
func ParseCompressionType(name string) (c Codec, keep bool, err error) {
	switch name {
	case "producer":
		return None, true, nil
	case "uncompressed":
		return None, false, nil
	}
	for i, n := range codecNames {
		if n == name && i > 0 {
			return Codec(i), false, nil
		}
	}
	return None, false, fmt.Errorf("unknown compression.type %q: must be uncompressed, gzip, snappy, lz4, zstd or producer", name)
}
