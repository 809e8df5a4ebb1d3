package image

import (
	"encoding/binary"
	"fmt"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
)

// BenchmarkReads measures topic lookups, iteration and image comparison in a cluster with 100,000 topics.
func BenchmarkReads(b *testing.B) {
	const topics = 100_000
	fold := func() (im *Image, names []string, ids []kafka.TopicID) {
		d := NewDelta(Empty())
		for i := range topics {
			var id kafka.TopicID
			binary.LittleEndian.PutUint64(id[:], uint64(i+1)*0x9e3779b97f4a7c15)
			ids, names = append(ids, id), append(names, fmt.Sprintf("topic-%d", i))
			if err := d.Replay(&record.TopicRecord{Name: names[i], TopicID: id}); err != nil {
				b.Fatal(err)
			}
		}
		return d.Apply(Position{Offset: topics}), names, ids
	}
	im, names, ids := fold()
	other, _, _ := fold()
	for name, read := range map[string]func(i int) bool{
		"by-name": func(i int) bool { return im.TopicByName(names[i*7919%topics]) != nil },
		"by-id":   func(i int) bool { return im.Topic(ids[i*7919%topics]) != nil },
		"all": func(int) bool {
			n := 0
			for range im.Topics() {
				n++
			}
			return n == topics
		},
		"equal": func(int) bool { return im.Equal(other) },
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for i := range b.N {
				if !read(i) {
					b.Fatal("read returned the wrong result")
				}
			}
		})
	}
}
