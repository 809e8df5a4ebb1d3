# Functions shared by the scripts in .ci. Source this file from the repository root, with strict mode enabled.

# The linter's version is pinned, so that every machine reports the same findings.
GOLANGCI_LINT=v2.16.0

repository=$PWD
binary=$repository/.cache/integration/kvorum
user_cache=${XDG_CACHE_HOME:-$HOME/.cache}
[[ $(uname) != Darwin ]] || user_cache=$HOME/Library/Caches

# help_if_requested ARGUMENT prints the comment at the top of the calling script and exits, if the argument asks for help.
help_if_requested() {
  [[ $1 == -h || $1 == --help ]] || return 0
  sed -n '2,${/^#/!q; s/^# \{0,1\}//p;}' ".ci/${0##*/}"
  exit
}

# stage NAME COMMAND... runs one stage and prints its name and duration. If the command fails, the script exits.
stage() {
  local stage=$1 began=$SECONDS
  shift
  mkdir -p "$repository/.cache/tests"
  rm -f "$repository/.cache/tests/${stage//\//-}".{json,tsv}
  printf '=== %s\n' "$stage"
  if "$@"; then
    slowest "$stage"
    printf -- '--- %s: ok in %ds\n' "$stage" $((SECONDS - began))
  else
    local code=$?
    printf -- '--- %s: FAILED with code %d after %ds\n' "$stage" "$code" $((SECONDS - began))
    exit "$code"
  fi
}

# gotest ARGUMENT... runs go test inside a stage. It lists the skipped tests, and fails on a skip whose kind is not in the variable expected_skips. The
# events go to .cache/tests/STAGE.json, and the compile, link and run times of each package to .cache/tests/STAGE.tsv.
#
# The compiler and the linker are faster with less frequent garbage collection. The tests keep the caller's setting.
gotest() {
  local files=$repository/.cache/tests/${stage//\//-}
  GOWORK=off go -C "$repository" build -o "$files.report" ./internal/tools/testreport || return
  GOGC=400 go test -json -debug-actiongraph="$files.graph" -exec "env -u GOGC ${GOGC:+GOGC=$GOGC}" "$@" | tee -a "$files.json" |
    "$files.report" -skips "${expected_skips:-}" -graph "$files.graph" -times "$files.tsv"
}

# slowest STAGE prints the packages whose tests took longest in the stage, and the totals.
slowest() {
  local file=$repository/.cache/tests/${1//\//-}.tsv
  [[ -s $file ]] || return 0
  printf '%8s %8s %8s  seconds\n' compile link run
  awk '{ print $1 + $2 + $3, $0 }' "$file" | sort -rn | awk -v row='%8.1f %8.1f %8.1f  %s\n' '
    NR <= 10 { printf row, $2, $3, $4, $5 }
    { compile += $2; link += $3; run += $4 }
    END { printf row, compile, link, run, "all " NR " packages" }'
}

# fixed_inputs makes every run use the same seeds, binaries and faults, whatever the caller has exported. .ci/soak searches for new inputs.
fixed_inputs() {
  local name
  export RAPID_SEED=1
  for name in "${!KVORUM_@}"; do [[ $name == KVORUM_PEERS_HOME ]] || unset "$name"; done
}

# in_memory puts temporary files in /dev/shm if at least 16 GiB of memory is available. The tests create, sync and delete so many small files that disk I/O
# otherwise takes a third of their time.
in_memory() {
  [[ -w /dev/shm && $(awk '/^MemAvailable/ { print int($2 / 2 ^ 20) }' /proc/meminfo) -ge 16 ]] || return 0
  memory_directory=$(mktemp -d /dev/shm/kvorum.XXXXXX)
  trap 'rm -rf "$memory_directory"' EXIT
  export TMPDIR=$memory_directory
}

# with_peers FLAG... runs go test in the peers tier, on one build of the binary. Two packages run at a time, because one suite leaves the CPU idle nearly
# half of the time. Results are not cached, because the test cache does not track the programs that a suite starts.
with_peers() {
  go build -o "$binary" ./cmd/kvorum &&
  KVORUM_BINARY=$binary KVORUM_PEERS=required expected_skips='soak tier,manual test' gotest -vet=off -tags processes -p 2 -count 1 -timeout 20m "$@"
}

# install COMMAND PACKAGE installs the system package if the command is missing.
install() {
  command -v "$1" > /dev/null && return 0
  command -v apt-get > /dev/null || { echo "$1 not found and apt-get is not available: install $2 manually" >&2; return 1; }
  local root=()
  [[ $(id -u) == 0 ]] || root=(sudo)
  "${root[@]}" apt-get update -qq
  DEBIAN_FRONTEND=noninteractive "${root[@]}" apt-get install -y -qq --no-install-recommends "$2" > /dev/null
}

# install_conda NAME COMMANDS PACKAGE... installs programs that Debian does not package from conda-forge, unless all COMMANDS exist. The tests look for them on
# the PATH and in the directory kvorum-NAME of the user's cache, so the stages can run separately.
install_conda() {
  local name missing=
  for name in $2; do command -v "$name" > /dev/null || [[ -x $user_cache/kvorum-$1/bin/$name ]] || missing=$name; done
  [[ -n $missing ]] || return 0
  command -v micromamba > /dev/null || { echo "cannot install ${*:3}, because micromamba is not available: install micromamba first" >&2; return 1; }
  micromamba create -y -q -p "$user_cache/kvorum-$1" --override-channels -c conda-forge "${@:3}" > /dev/null
}

# unpack_debian NAME PACKAGE... unpacks Debian packages into the directory kvorum-NAME of the user's cache, unless it exists. An installation would start their
# services on this machine.
unpack_debian() {
  local to=$user_cache/kvorum-$1 root=() file
  [[ ! -d $to ]] || return 0
  command -v apt-get > /dev/null || { echo "apt-get is not available: unpack the Debian packages ${*:2} into $to manually" >&2; return 1; }
  [[ $(id -u) == 0 ]] || root=(sudo)
  rm -rf "$to.new" && mkdir -p "$to.new" && "${root[@]}" apt-get update -qq && (cd "$to.new" && apt-get download -qq "${@:2}") || return
  for file in "$to.new"/*.deb; do dpkg -x "$file" "$to.new" && rm "$file" || return; done
  mv "$to.new" "$to"
}

# install_kubernetes installs Helm and, on Linux, the programs of the cluster in integration/kit/kubernetes.
# docs/reference/helm-chart.md states these versions.
install_kubernetes() {
  [[ $(uname) == Linux ]] || { install_conda kubernetes helm kubernetes-helm=4.2; return; }
  PATH=$PATH:/usr/sbin install nft nftables && install pgrep procps && install openssl openssl &&
  install_conda kubernetes 'helm kubectl etcd kube-apiserver kube-controller-manager kube-scheduler kubelet kube-proxy' \
    kubernetes-helm=4.2 kubernetes-client=1.34 kubernetes-server=1.34 kubernetes-node=1.34 etcd &&
  install_conda coredns coredns coredns &&
  unpack_debian containerd containerd runc containernetworking-plugins busybox-static
}

# tools installs what the other stages need in addition to Go: a C compiler for the race detector, Java and Maven for Apache Kafka, the runtimes of clients in
# other languages, Prometheus, Chromium, nginx, MinIO, Helm, Kubernetes, a KDC, and the GSSAPI module for kcat. integration/compat/clients downloads the client
# libraries itself.
tools() {
  command -v go > /dev/null || { echo "go not found: install the version specified in go.mod" >&2; return 1; }
  install git git && install cc gcc && install javac default-jdk-headless && install mvn maven
  install ip iproute2
  install python3 python3 && install node nodejs && install npm npm && install kcat kcat
  install prometheus prometheus && install chromium chromium && PATH=$PATH:/usr/sbin install nginx nginx
  PATH=$PATH:/usr/sbin install kadmin.local krb5-admin-server && install kinit krb5-user
  compgen -G '/usr/lib/*/sasl2/libgssapiv2.so*' > /dev/null || install libgssapiv2 libsasl2-modules-gssapi-mit
  python3 -c 'import ensurepip, venv' 2> /dev/null || install python3-venv python3-venv
  install_conda minio minio minio-server && install_kubernetes || return
  go version
  java -version 2>&1 | head -n 1
}

# golangci ARGUMENT... runs the linters of .golangci.yml, which reports only new lines. A change can also cause a finding on an older line, such as a function
# that has lost its last caller. The second command reports those from the cache of the first, except for the linters that older code need not satisfy.
golangci() {
  local program findings
  # The linter understands only the Go releases up to the one that has built it.
  program=$user_cache/kvorum-golangci-lint-$GOLANGCI_LINT-$(go env GOVERSION)/golangci-lint
  local -x GOGC=400 GOMEMLIMIT=6GiB
  { [[ -x $program ]] || GOBIN=${program%/*} go install "github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$GOLANGCI_LINT"; } &&
  git cat-file -e "$(awk '$1 == "new-from-rev:" { print $2 }' .golangci.yml)" &&
  "$program" run "$@" &&
  findings=$("$program" run --new-from-rev= --issues-exit-code 0 --show-stats=false --output.text.print-issued-lines=false "$@") &&
  ! grep -vE '^$| \((bodyclose|errcheck|errorlint)\)$' <<< "$findings"
}

# formatted fails if gofmt would change any files, and lists them.
formatted() {
  local changed
  changed=$(git ls-files -z --cached --others --exclude-standard '*.go' | grep -zv '/testdata/' | xargs -0 gofmt -l)
  [[ -z $changed ]] || { printf 'gofmt would change:\n%s\n' "$changed" >&2; return 1; }
}

# packages lists every package outside integration/.
packages() { go list ./... | grep -v '^kvorum/integration/'; }

# declared KIND lists the packages or tests of one kind, as the Go source declares them. internal/tools/testlist describes the kinds.
declared() { go run ./internal/tools/testlist "$1"; }

# with_declared KIND COMMAND... adds the arguments of go test that select the tests of one kind to the command, and runs it.
with_declared() {
  local tests packages
  tests=$(declared "$1") &&
  mapfile -t packages < <(cut -d ' ' -f 1 <<< "$tests" | uniq) &&
  "${@:2}" -run "^($(cut -d ' ' -f 2 <<< "$tests" | sort -u | paste -sd '|'))\$" "${packages[@]}"
}

# changed lists the packages whose Go files differ from main, including uncommitted changes. It omits integration/, whose suites take long.
changed() {
  local all
  all=$(packages | sed 's/^kvorum/./' | sort) || return
  { git diff --name-only --diff-filter=d "$(git merge-base HEAD main)" -- '*.go'; git ls-files --others --exclude-standard -- '*.go'; } |
    xargs -r -n 1 dirname | sed 's|^|./|' | sort -u | comm -12 - <(echo "$all")
}
