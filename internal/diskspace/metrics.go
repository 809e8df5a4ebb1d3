package diskspace

import "github.com/prometheus/client_golang/prometheus"

// collector exports metrics for the disks of a node.
type collector struct{ disks func() []Status }

var (
	freeDesc    = desc("free_bytes", "Free bytes of the file system that holds the directory.")
	totalDesc   = desc("total_bytes", "Size of the file system that holds the directory.")
	minFreeDesc = desc("min_free_bytes", "Free bytes below which client writes are rejected.")
	reserveDesc = desc("reserve_bytes", "Bytes reserved for metadata and deletions when the disk is full.")
	stalledDesc = desc("stalled", "1 if a write to the disk has been outstanding for kvorum.disk.stall.timeout.ms, otherwise 0.")
	stateDesc   = desc("state", "Disk state: 0 is enough space, 1 is low (client writes are rejected), 2 is full.")
)

func desc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc("kvorum_disk_"+name, help, []string{"directory"}, nil)
}

// Collector returns a Prometheus collector for the disks of a node. disks must list each directory only once.
func Collector(disks func() []Status) prometheus.Collector { return collector{disks} }

// Describe implements prometheus.Collector.
func (c collector) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{freeDesc, totalDesc, minFreeDesc, reserveDesc, stateDesc, stalledDesc} {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (c collector) Collect(to chan<- prometheus.Metric) {
	for _, s := range c.disks() {
		gauge := func(d *prometheus.Desc, v int64) {
			to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(v), s.Directory)
		}
		gauge(freeDesc, s.Free)
		gauge(totalDesc, s.Total)
		gauge(minFreeDesc, s.MinFree)
		gauge(reserveDesc, s.Reserve)
		gauge(stateDesc, int64(s.State))
		var stalled int64
		if s.Unresponsive {
			stalled = 1
		}
		gauge(stalledDesc, stalled)
	}
}
