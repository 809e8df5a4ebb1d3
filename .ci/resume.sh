# The resumable runner of .ci/full and .ci/soak. Source this file after lib.sh.
#
# The script lists the names of its parts in the array parts, and runs one in the function run_part. A part may take limit seconds, and can read its end from
# the variable deadline.

# runs has a line for each part that has passed, with the date, the tree, the seconds and the command.
runs=$repository/.cache/runs.tsv

# current_tree prints git's ID for the content of the work tree, including uncommitted changes. It leaves the real index alone.
current_tree() (
  export GIT_INDEX_FILE=$repository/.cache/index.$BASHPID
  trap 'rm -f "$GIT_INDEX_FILE"' EXIT
  git read-tree HEAD && git add --all && git write-tree
)

# has_passed TREE COMMAND succeeds if the command has passed on the tree.
has_passed() { awk -F '\t' -v tree="$1" -v command="$2" '$2 == tree && $4 == command { found = 1 } END { exit !found }' "$runs"; }

# timed_part PART runs a part and checks its duration.
timed_part() {
  local deadline=$((SECONDS + limit))
  run_part "$1" || return
  ((SECONDS <= deadline)) || { echo "$1 took more than $((limit / 60)) minutes: make it faster, or split it" >&2; return 1; }
}

# resume COMMAND [--list | PART...] runs the given parts, or else all that have not passed on this tree. It continues after a failure.
resume() {
  local command=$1 chosen=("${@:2}") failed=() tree part began
  [[ ${chosen[*]} != --list ]] || { printf '%s\n' "${parts[@]}"; return; }
  for part in "${chosen[@]}"; do
    printf '%s\n' "${parts[@]}" | grep -xF -- "$part" > /dev/null || { echo "unknown argument $part: specify either --help, or --list, or some of: ${parts[*]}" >&2; return 2; }
  done
  mkdir -p "${runs%/*}"
  touch "$runs"
  tree=$(current_tree)
  if [[ ${#chosen[@]} == 0 ]]; then
    for part in "${parts[@]}"; do
      if has_passed "$tree" "$command $part"; then echo "--- $part: has passed on this tree"; else chosen+=("$part"); fi
    done
  fi
  [[ ${#chosen[@]} == 0 ]] || tools
  for part in "${chosen[@]}"; do
    began=$SECONDS
    (stage "$part" timed_part "$part") || { failed+=("$part"); continue; }
    # A pass says nothing about a tree that the part did not see from start to end.
    [[ $(current_tree) == "$tree" ]] || { echo "files changed while $part ran, so its pass does not count: run $command again" >&2; return 1; }
    printf '%s\t%s\t%d\t%s\n' "$(date -u +%F)" "$tree" $((SECONDS - began)) "$command $part" >> "$runs"
  done
  [[ ${#failed[@]} == 0 ]] || { echo "failed: ${failed[*]}; after the fix, run $command again" >&2; return 1; }
  echo "$command: everything passed in ${SECONDS}s"
}
