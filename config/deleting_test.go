package config

import (
	"maps"
	"testing"
)

func TestSharedDefaultsAreTheLeastDestructive(t *testing.T) {
	type file = map[string]string
	for name, c := range map[string]struct {
		own, other, cluster file
		config, want        string
	}{
		"a shorter retention":   {file{"log.retention.ms": "5"}, nil, nil, "retention.ms", "604800000"},
		"another unit":          {file{"log.retention.minutes": "1"}, file{"log.retention.hours": "1"}, nil, "retention.ms", "3600000"},
		"a longer retention":    {nil, file{"log.retention.ms": "5"}, nil, "retention.ms", "604800000"},
		"no limit":              {nil, file{"log.retention.hours": "-1"}, nil, "retention.ms", "-1"},
		"a size limit":          {file{"log.retention.bytes": "5"}, nil, nil, "retention.bytes", "-1"},
		"a cluster-wide config": {file{"log.retention.ms": "5"}, nil, file{"log.retention.ms": "7"}, "retention.ms", "7"},
		"conflicting policies":  {file{"log.cleanup.policy": "compact"}, nil, nil, "cleanup.policy", ""},
		"a shared policy":       {file{"log.cleanup.policy": "delete, compact"}, file{"log.cleanup.policy": "compact"}, nil, "cleanup.policy", "compact"},
		"tombstones":            {file{"log.cleaner.delete.retention.ms": "5"}, nil, nil, "delete.retention.ms", "86400000"},
	} {
		before := maps.Clone(c.own)
		l := Layers{Cluster: c.cluster, Static: c.own}.SharedWith([]DeletingDefaults{DeletingDefaultsOf(c.other)})
		if got, _ := l.Topic(nil, c.config); got.String() != c.want || !maps.Equal(before, c.own) {
			t.Errorf("%s: got %s=%q, want %q; the file is %v", name, c.config, got, c.want, c.own)
		}
	}
}

func TestSharedDefaultsIgnoreAnInvalidReport(t *testing.T) {
	l := Layers{}.SharedWith([]DeletingDefaults{{"offsets.retention.minutes": "-1", "log.retention.ms": "x", "later.config": "1"}, nil})
	if len(l.Static) > 0 {
		t.Errorf("got %v", l.Static)
	}
}
