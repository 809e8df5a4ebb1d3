apiVersion: v2
name: kvorum
description: A Kafka-compatible cluster in one binary, secured by default
type: application
version: 0.11.0
appVersion: 0.11.0
kubeVersion: ">=1.31.0-0"
keywords: [kafka, streaming]
