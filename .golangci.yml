# `make lint` runs these linters. bodyclose, errcheck and errorlint report only lines that changed after the commit in new-from-rev. The script reports the
# findings of the other linters on every line. internal/tools/lint has the rules that no linter can express.
version: "2"

run:
  build-tags: [processes]
  relative-path-mode: cfg

issues:
  new-from-rev: a520733c7563782fc9c8c137053914b8227695d9
  max-issues-per-linter: 0
  max-same-issues: 0
  uniq-by-line: false

linters:
  default: none
  enable: [bodyclose, depguard, errcheck, errorlint, forbidigo, govet, lll, staticcheck, unused]

  exclusions:
    generated: strict
    # This preset allows unchecked errors from Close, Flush, os.Remove and the print functions. Code that needs durability must check Sync and Close itself.
    presets: [std-error-handling]
    rules:
      # These error messages match Apache Kafka's.
      - {linters: [staticcheck], path: ^cmd/kvorum/internal/compat/, text: ST1005}
      # The linter does not see that a generic type implements a generic interface, or that Fatal on a testing.TB never returns.
      - {linters: [unused], path: ^metadatalog/image/table\.go$}
      - {linters: [staticcheck], path: _test\.go$, text: SA5011}
      # Only the product reads input from others. A constant pattern and a limited reader are bounded.
      - {linters: [forbidigo], path: '_test\.go$|test/[^/]*$|/test[a-z]*/|^(integration|internal/(bounded|tools|vfs/powerloss)|metadatalog/record/gen)/'}
      - {linters: [forbidigo], text: regexp\.MustCompile, source: '^(var |\t\w+ += )|regexp\.MustCompile\((`[^`]*`|"([^"\\]|\\.)*")\)'}
      - {linters: [forbidigo], text: io\.ReadAll, source: 'io\.ReadAll\(io\.(LimitReader|NewSectionReader)\('}

  settings:
    lll: {line-length: 160}

    # All checks are enabled except: quick fixes (QF), empty branches, which hold comments (SA9003), naming style (ST1003), consistent receiver names
    # (ST1016), the form of doc comments (ST1020 to ST1022), and redundant types in declarations (ST1023).
    staticcheck:
      checks: [all, -QF*, -SA9003, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -ST1023]

    # The input of these functions decides how much memory they use.
    forbidigo:
      analyze-types: true
      forbid:
        - {pattern: '^(regexp\.(Compile|CompilePOSIX|MustCompile|Match|MatchString)|syntax\.Parse)$', msg: it has no limit; use internal/bounded/regex}
        - {pattern: '^json\.(Unmarshal|NewDecoder)$', msg: it has no limit; use internal/bounded/jsondoc}
        - {pattern: '^(os\.ReadFile|io\.ReadAll|tls\.LoadX509KeyPair)$', msg: it has no limit; use internal/bounded/readall}

    depguard:
      rules:
        # The layers would allow these imports, but they would break a design decision.
        integration:
          files: ["!${base-path}/integration/**"]
          deny: [{pkg: kvorum/integration, desc: "only integration tests may import it"}]
        raft:
          files: ["!$test", "${base-path}/quorum/raft/**"]
          deny: [{pkg: kvorum/listener, desc: "Raft has its own port and must not wait for client requests"}]
        storage:
          files: ["!$test", "${base-path}/broker/storage/**"]
          deny:
            - {pkg: kvorum/broker/remote, desc: "a log is local, and learns of remote copies from its callers"}
            - {pkg: kvorum/broker/replica, desc: "a log is local, and learns of remote copies from its callers"}
        replica:
          files: ["!$test", "${base-path}/broker/replica/**"]
          deny: [{pkg: kvorum/broker/remote, desc: "a replica reaches remote storage only through its Tier"}]
        console:
          files: ["!$test", "${base-path}/console/**"]
          deny:
            - {pkg: kvorum/broker, desc: "the console works with any Kafka cluster, through package admin"}
            - {pkg: kvorum/node, desc: "the console works with any Kafka cluster, through package admin"}
            - {pkg: kvorum/quorum, desc: "the console works with any Kafka cluster, through package admin"}

        # Each of these libraries is confined to its owner, which hides the choice, or adds the limits and checks that the library lacks.
        dragonboat:
          files: ["!$test", "!${base-path}/quorum/raft/**"]
          deny: [{pkg: github.com/lni/dragonboat/v4}]
        pebble:
          files: ["!$test", "!${base-path}/metadatalog/**", "!${base-path}/internal/vfs/**", "!${base-path}/integration/sim/**"]
          deny: [{pkg: github.com/cockroachdb/pebble/v2}]
        dragonboat-pebble:
          files: ["!$test", "!${base-path}/quorum/raft/internal/unstable/**"]
          deny: [{pkg: github.com/cockroachdb/pebble/vfs}]
        kafka-go:
          files: ["!$test", "!${base-path}/admin/**"]
          deny: [{pkg: github.com/segmentio/kafka-go}]
        franz-go:
          files: ["!$test", "!${base-path}/cmd/**", "!${base-path}/admin/**", "!${base-path}/broker/kvorumtest/**",
            "!${base-path}/integration/kit/**", "!${base-path}/integration/torture/**"]
          deny: [{pkg: github.com/twmb/franz-go/pkg/kgo}, {pkg: github.com/twmb/franz-go/pkg/kadm}]
        azure:
          files: ["!$test", "!${base-path}/broker/remote/bucket/**", "!${base-path}/internal/testkit/testazure/**"]
          deny: [{pkg: github.com/Azure/}]
        aws:
          files: ["!$test", "!${base-path}/broker/remote/bucket/**", "!${base-path}/security/awscreds/**", "!${base-path}/security/mskiam/**"]
          deny: [{pkg: github.com/aws/}]
        cobra:
          files: ["!$test", "!${base-path}/cmd/**"]
          deny: [{pkg: github.com/spf13/cobra}]
        zookeeper:
          files: ["!$test", "!${base-path}/migration/zk/**"]
          deny: [{pkg: github.com/go-zookeeper/zk}]
        kerberos:
          files: ["!$test", "!${base-path}/security/kerberos/**", "!${base-path}/internal/testkit/testkdc/**"]
          deny: [{pkg: github.com/jcmturner/gokrb5/v8}]
        schemas:
          files: ["!$test", "!${base-path}/admin/schemas/**"]
          deny: [{pkg: github.com/bufbuild/protocompile}, {pkg: github.com/santhosh-tekuri/jsonschema}, {pkg: github.com/twmb/avro}]
        otlp:
          files: ["!$test", "!${base-path}/broker/telemetry/**", "!${base-path}/integration/**"]
          deny: [{pkg: go.opentelemetry.io/proto/slim/otlp}]
        oidc:
          files: ["!$test", "!${base-path}/security/oidc/**"]
          deny: [{pkg: github.com/coreos/go-oidc/v3}]
        key-stores:
          files: ["!$test", "!${base-path}/security/stores/**"]
          deny: [{pkg: github.com/youmark/pkcs8}, {pkg: software.sslmate.com/src/go-pkcs12}]
