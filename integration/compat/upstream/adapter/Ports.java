package kvorum;

/** The listener ports of one node. */
record Ports(int client, int controller, int raft, int metrics) {
    private static final String[] RESERVED = System.getProperty("kvorum.ports").split(",");
    private static int used;

    /** Cycles through the ports that the Go test reserved, so that a client left over from one case does not reach the cluster of the next. */
    static Ports allocate() {
        return new Ports(next(), next(), next(), next());
    }

    private static int next() {
        return Integer.parseInt(RESERVED[used++ % RESERVED.length]);
    }
}
