#!/bin/sh
# Mutation tests for the isolation checker: changes one expression at a time and reports the failing test.
# Shares plant.pl with checkers/linearizability/mutants/run.sh.
#
#   checkers/isolation/mutants/run.sh [FOLDER [NUMBER...]]
#
# FOLDER keeps the copy and its build (default: temporary); NUMBERs choose faults (default: all).
set -eu
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../../.." && pwd)
folder=${1:-$(mktemp -d)}
[ $# -eq 0 ] || shift
copy=$folder/tree
mkdir -p "$copy"
(cd "$root" && git ls-files -z | grep -zv '/mutants/' | xargs -0 tar cf - 2>/dev/null) | tar xf - -C "$copy"
tee -a "$copy/checkers/api/src/lib.rs" >> "$copy/checkers/isolation/src/lib.rs" <<'RUST'

/// Whether a deliberate fault was chosen.
pub(crate) fn mutant(number: u32) -> bool {
    static CHOSEN: std::sync::OnceLock<u32> = std::sync::OnceLock::new();
    let chosen = || std::env::var("DURESS_MUTANT").ok().and_then(|n| n.parse().ok()).unwrap_or(0);
    *CHOSEN.get_or_init(chosen) == number
}
RUST
perl "$root/checkers/linearizability/mutants/plant.pl" "$here/list.txt" "$copy/checkers/isolation/src"
cd "$copy"
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-$folder/target}"
cargo test -p duress-isolation --tests --no-run 2> "$folder/build.log" || { cat "$folder/build.log" >&2; exit 1; }
tests=$(sed -n 's/.*Executable tests.*(\(.*\))/\1/p' "$folder/build.log")
count=$(grep -v '^#' "$here/list.txt" | grep -c '\[\[.*\]\]')

# Prints the first test that fails under a mutant, if any. A timeout counts as a failure.
noticed() {
    for binary in $tests; do
        output=$(cd checkers/isolation && INSTA_UPDATE=no DURESS_MUTANT=$1 DURESS_HISTORIES=${DURESS_HISTORIES:-20000} \
            RUST_BACKTRACE=0 timeout 120 "$binary" 2>/dev/null) && continue
        name=$(printf '%s\n' "$output" | sed -n 's/^test \(.*\) \.\.\. FAILED$/\1/p' | head -1)
        echo "${name:-no end within two minutes}"
        return
    done
}

baseline=$(noticed 0)
[ -z "$baseline" ] || { echo "the tests fail without a fault: $baseline" >&2; exit 1; }
survivors=0
for number in ${*:-$(seq "$count")}; do
    by=$(noticed "$number")
    [ -n "$by" ] || { by='NOTHING'; survivors=$((survivors + 1)); }
    echo "$number: $by"
done
echo "$survivors unnoticed."
[ "$survivors" -eq 0 ]
