package node

import (
	"github.com/prometheus/client_golang/prometheus"

	"kvorum/internal/diskspace"
)

// diskCollector exports metrics for the disks of a node. disks must list each directory only once.
type diskCollector struct{ disks func() []diskspace.Status }

var (
	diskFreeDesc    = diskDesc("free_bytes", "Free bytes of the file system that holds the directory.")
	diskTotalDesc   = diskDesc("total_bytes", "Size of the file system that holds the directory.")
	diskMinFreeDesc = diskDesc("min_free_bytes", "Free bytes below which client writes are rejected.")
	diskReserveDesc = diskDesc("reserve_bytes", "Bytes reserved for metadata and deletions when the disk is full.")
	diskStalledDesc = diskDesc("stalled", "1 if a write to the disk has been outstanding for kvorum.disk.stall.timeout.ms, otherwise 0.")
	diskStateDesc   = diskDesc("state", "Disk state: 0 is enough space, 1 is low (client writes are rejected), 2 is full.")
)

func diskDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc("kvorum_disk_"+name, help, []string{"directory"}, nil)
}

// Describe implements prometheus.Collector.
func (c diskCollector) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{diskFreeDesc, diskTotalDesc, diskMinFreeDesc, diskReserveDesc, diskStateDesc, diskStalledDesc} {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (c diskCollector) Collect(to chan<- prometheus.Metric) {
	for _, s := range c.disks() {
		gauge := func(d *prometheus.Desc, v int64) {
			to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(v), s.Directory)
		}
		if s.Total > 0 { // Otherwise the disk could not be measured.
			gauge(diskFreeDesc, s.Free)
			gauge(diskTotalDesc, s.Total)
			gauge(diskMinFreeDesc, s.MinFree)
			gauge(diskReserveDesc, s.Reserve)
			gauge(diskStateDesc, int64(s.State))
		}
		var stalled int64
		if s.Unresponsive {
			stalled = 1
		}
		gauge(diskStalledDesc, stalled)
	}
}
