# golangci-lint checks only the lines that changed after this commit. `.ci/run golangci` runs it; vet and staticcheck have their own stages.
version: "2"

run:
  build-tags: [planted]

linters:
  default: none
  enable: [bodyclose, errcheck, errorlint]
  exclusions:
    # This preset allows unchecked errors from Close, Flush, os.Remove and the print functions. Code that needs durability must check Sync and Close itself.
    presets: [std-error-handling]

issues:
  new-from-rev: a520733c7563782fc9c8c137053914b8227695d9
  max-issues-per-linter: 0
  max-same-issues: 0
