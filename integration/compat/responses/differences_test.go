package responses

// differences lists the steps, or single versions of a step, for which kvorum's response differs from Apache Kafka's, with the reason. The test fails
// if a listed single response no longer differs.
var differences = map[string]string{
	"Produce without a key, v8":  "kvorum words the errors for rejected records differently",
	"Produce without a key, v13": "kvorum words the errors for rejected records differently",
}
