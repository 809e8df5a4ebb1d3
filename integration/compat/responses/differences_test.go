//go:build processes

package responses

import "regexp"

// differences lists the steps, or single versions of a step, for which kvorum's response differs from Apache Kafka's, with the reason. The test fails
// if a listed single response no longer differs.
var differences = map[string]string{
	"Produce without a key, v8":  "kvorum words the errors for rejected records differently",
	"Produce without a key, v13": "kvorum words the errors for rejected records differently",
}

// flushDefault matches Apache Kafka's default of flush.messages in a DescribeConfigs response.
var flushDefault = regexp.MustCompile(`(Name: "(?:log\.flush\.interval|flush)\.messages"\s+Value: )"9223372036854775807"`)

// withFlushDefault changes that default in a transcript to kvorum's, so that the rest of those responses must still match.
func withFlushDefault(transcript string) string {
	return flushDefault.ReplaceAllString(transcript, `$1"1"`)
}
