# Shared by the scripts of .ci; sourced, never run. The caller has set strict mode and stands in the repository's root.

# The linter, by version, so that every machine reports the same findings.
STATICCHECK=honnef.co/go/tools/cmd/staticcheck@v0.8.2

# Tests that run on one goroutine and are slow with the race detector.
sequential='CrashImages|CrashKeepsPrefix|CrashWhileASegmentIsShortened|HugeBatch|ValidateLargeRecords'

# times are the durations of the stages that ended well, for the end.
times=()

# stage NAME COMMAND...: runs one stage, prints its name before and its duration after it; the first failure ends the script.
stage() {
  local name=$1 began=$SECONDS
  shift
  printf '=== %s\n' "$name"
  if "$@"; then
    times+=("$(printf '%-12s %5ds' "$name" $((SECONDS - began)))")
    printf -- '--- %s: ok in %ds\n' "$name" $((SECONDS - began))
  else
    local code=$?
    printf -- '--- %s: FAILED with code %d after %ds\n' "$name" "$code" $((SECONDS - began))
    exit "$code"
  fi
}

# in_memory: has temporary files in memory, where that has 16 GB to spare: tests sync, make and delete so many small files that a disk takes a third of their time.
in_memory() {
  [[ -w /dev/shm && $(awk '/^MemAvailable/ { print int($2 / 2 ^ 20) }' /proc/meminfo) -ge 16 ]] || return 0
  TMPDIR=$(mktemp -d /dev/shm/kvorum.XXXXXX)
  export TMPDIR
  trap 'rm -rf "$TMPDIR"' EXIT
}

# install COMMAND PACKAGE: installs a system package when the command it brings is missing.
install() {
  command -v "$1" > /dev/null && return 0
  command -v apt-get > /dev/null || { echo "$1 is missing and this system has no apt-get: install $2 by hand" >&2; return 1; }
  local root=()
  [[ $(id -u) == 0 ]] || root=(sudo)
  "${root[@]}" apt-get update -qq
  DEBIAN_FRONTEND=noninteractive "${root[@]}" apt-get install -y -qq --no-install-recommends "$2" > /dev/null
}

# tools: what the other stages need beyond Go itself: a C compiler for the race detector, Java and Maven for the Apache peers, what runs the clients that are
# written in other languages (integration/clients fetches those themselves), Prometheus, Chromium, and a KDC with what kcat needs for it.
tools() {
  command -v go > /dev/null || { echo "go is missing: install the version that go.mod names" >&2; return 1; }
  install git git && install cc gcc && install javac default-jdk-headless && install mvn maven
  install ip iproute2
  install python3 python3 && install node nodejs && install npm npm && install kcat kcat
  install prometheus prometheus && install chromium chromium
  PATH=$PATH:/usr/sbin install kadmin.local krb5-admin-server && install kinit krb5-user
  compgen -G '/usr/lib/*/sasl2/libgssapiv2.so*' > /dev/null || install libgssapiv2 libsasl2-modules-gssapi-mit
  python3 -c 'import ensurepip, venv' 2> /dev/null || install python3-venv python3-venv
  go version
  java -version 2>&1 | head -n 1
}

# formatted: fails and names the files that gofmt would change.
formatted() {
  local changed
  changed=$(git ls-files -z '*.go' | grep -zv '/testdata/' | xargs -0 gofmt -l)
  [[ -z $changed ]] || { printf 'gofmt would change:\n%s\n' "$changed" >&2; return 1; }
}

# packages: every package but the integration rooms, which start processes and have a stage of their own.
packages() { go list ./... | grep -v '/integration\(/\|$\)'; }

# with PATTERN: the packages of which a test file has a line like this, but for the integration rooms.
with() { git grep -lE "$1" -- '*_test.go' | grep -v '^integration/\|/testdata/' | xargs -n 1 dirname | sort -u | sed 's|^|./|'; }

# concurrent: the packages in which something runs at the same time. internal/lint lets no package that is pure start a goroutine, so that only its tests may.
concurrent() {
  local pure
  pure=$(sed -nE 's/.*pure\("([^"]+)".*/kvorum\/\1/p' internal/lint/layers.go)
  packages | grep -vxF "$pure"
  with '^\s+go |"sync"|errgroup' | sed 's|^\.|kvorum|' | grep -xF "$pure"
}

# changed: the packages with a Go file that main does not have so, committed or not; those of integration/ are left to .ci/run.
changed() {
  { git diff --name-only --diff-filter=d "$(git merge-base HEAD main)" -- '*.go'; git ls-files --others --exclude-standard -- '*.go'; } |
    sed '/^integration\/\|\/testdata\//d' | xargs -r -n 1 dirname | sort -u | sed 's|^|./|'
}
