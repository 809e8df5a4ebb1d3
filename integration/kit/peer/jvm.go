package peer

import "os"

// ServerJVM holds the heap and performance options of Apache Kafka's kafka-server-start.sh and kafka-run-class.sh.
var ServerJVM = []string{"-Xms1G", "-Xmx1G", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35",
	"-XX:+ExplicitGCInvokesConcurrent", "-XX:MaxInlineLevel=15"}

// nodeJVM returns the default JVM options of a node or a Kafka Streams application. Tests favor fast startup and low memory usage, which would
// understate Apache Kafka's performance, so every full benchmark run (KVORUM_BENCH) uses ServerJVM.
func (k *Kit) nodeJVM() []string {
	if os.Getenv("KVORUM_BENCH") != "" {
		return ServerJVM
	}
	return k.small
}
