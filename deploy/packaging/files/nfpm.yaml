# The contents of the Debian package. debian.go sets the variables.
name: kvorum
arch: ${ARCH}
version: ${VERSION}
section: net
priority: optional
maintainer: kvorum maintainers <kvorum@localhost>
description: |
  Kafka-compatible cluster in one binary, without ZooKeeper or a JVM
  Broker, controller and command-line tool. The kvorum service runs a node
  with /etc/kvorum/server.properties.
license: Apache-2.0
depends: [adduser]
umask: 0o022
contents:
  - {src: "${PROGRAM}", dst: /usr/bin/kvorum, expand: true, file_info: {mode: 0o755}}
  # postinst assigns this file to the group kvorum, which does not exist yet when the package is unpacked.
  - {src: "${SHARED}/server.properties", dst: /etc/kvorum/server.properties, expand: true, type: config, file_info: {mode: 0o640}}
  - {src: "${FILES}/kvorum.service", dst: /lib/systemd/system/kvorum.service, expand: true, file_info: {mode: 0o644}}
  - {src: "${SHARED}/completions/kvorum.bash", dst: /usr/share/bash-completion/completions/kvorum, expand: true, file_info: {mode: 0o644}}
  - {src: "${SHARED}/completions/_kvorum", dst: /usr/share/zsh/vendor-completions/_kvorum, expand: true, file_info: {mode: 0o644}}
  - src: ${SHARED}/completions/kvorum.fish
    dst: /usr/share/fish/vendor_completions.d/kvorum.fish
    expand: true
    file_info: {mode: 0o644}
  - {src: "${SHARED}/LICENSE", dst: /usr/share/doc/kvorum/copyright, expand: true, file_info: {mode: 0o644}}
  - {src: "${SHARED}/THIRD-PARTY-LICENSES", dst: /usr/share/doc/kvorum/THIRD-PARTY-LICENSES, expand: true, file_info: {mode: 0o644}}
  - {src: "${SHARED}/*.md", dst: /usr/share/doc/kvorum/, expand: true, file_info: {mode: 0o644}}
  - {src: "${SHARED}/docs", dst: /usr/share/doc/kvorum/docs, expand: true, type: tree}
  - src: ${SHARED}/monitoring/alerts.yml
    dst: /usr/share/doc/kvorum/monitoring/alerts.yml
    expand: true
    file_info: {mode: 0o644}
  - src: ${SHARED}/monitoring/dashboard.json
    dst: /usr/share/doc/kvorum/monitoring/dashboard.json
    expand: true
    file_info: {mode: 0o644}
  - src: ${SHARED}/monitoring/prometheus.yml
    dst: /usr/share/doc/kvorum/monitoring/prometheus.yml
    expand: true
    file_info: {mode: 0o644}
