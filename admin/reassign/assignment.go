package reassign

// assignment is a partition whose replicas are being reordered.
type assignment struct {
	topic     string
	partition int32
	replicas  []int32
}
