package topic

import (
	"kvorum/admin/topics"
)

// describedTopic is a topic in the output of `kvorum topic describe`.
type describedTopic struct {
	topics.Topic
	// Mirror names the mirror that makes the topic read-only.
	Mirror string `json:"mirror,omitempty"`
}

// withMirrors returns the topics with their mirrors, and a table of the read-only topics. readOnly maps topics to mirrors.
func withMirrors(topics []topics.Topic, readOnly map[string]string) (described []describedTopic, table [][]string) {
	table = [][]string{{"TOPIC", "MIRROR", "ACCESS"}}
	for _, t := range topics {
		name := readOnly[t.Name]
		if described = append(described, describedTopic{t, name}); name != "" {
			table = append(table, []string{t.Name, name, "read-only until promoted"})
		}
	}
	return described, table
}
