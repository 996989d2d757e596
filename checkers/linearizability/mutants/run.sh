#!/bin/sh
# Breaks the engine and the monitors on purpose, one expression at a time, and sees which test
# notices. All faults of list.txt are compiled into one copy of the tree, each behind a number that
# DURESS_MUTANT chooses, so there is one build; then the tests run once for each, on fewer histories
# than usual. Writes the table of README.md to the standard output.
#
#   checkers/linearizability/mutants/run.sh [FOLDER [NUMBER...]]
#
# FOLDER keeps the copy and its build (default: temporary); NUMBERs choose faults (default: all).
set -eu
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../../.." && pwd)
folder=${1:-$(mktemp -d)}
[ $# -eq 0 ] || shift
copy=$folder/tree
mkdir -p "$copy"
(cd "$root" && git ls-files -z | grep -zv '^checkers/linearizability/mutants/' | xargs -0 tar cf - 2>/dev/null) | tar xf - -C "$copy"

cat >> "$copy/checkers/linearizability/src/lib.rs" <<'RUST'

/// Whether a deliberate fault was chosen.
pub(crate) fn mutant(number: u32) -> bool {
    static CHOSEN: std::sync::OnceLock<u32> = std::sync::OnceLock::new();
    let chosen = || std::env::var("DURESS_MUTANT").ok().and_then(|n| n.parse().ok()).unwrap_or(0);
    *CHOSEN.get_or_init(chosen) == number
}
RUST

perl "$here/plant.pl" "$here/list.txt" "$copy/checkers/linearizability/src"

cd "$copy"
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-$folder/target}"
cargo test -p duress-linearizability --test it --no-run 2> "$folder/build.log" ||
    { cat "$folder/build.log" >&2; exit 1; }
binary=$(sed -n 's/.*Executable.*(\(.*\))/\1/p' "$folder/build.log")
count=$(grep -v '^#' "$here/list.txt" | grep -c '\[\[.*\]\]')

# The first test that fails under a fault, or nothing.
noticed() {
    for group in engine online models; do
        case $group in
            engine) only='the_engine_agrees engine::generated_histories every_prefix the_first_violation'; histories=${DURESS_FUZZ:-40000} ;;
            online) only=online_memory; histories=1 ;;
            *) only='fuzz::queues fuzz::stacks fuzz::priority fuzz::sets fuzz::logs fuzz::key_values fuzz::cas_registers'
               histories=$((${DURESS_FUZZ:-40000} * 2)) ;;
        esac
        # A fault may also lead nowhere: a test that doesn't end has noticed it.
        said=$(cd checkers/linearizability && DURESS_MUTANT=$1 DURESS_FUZZ=$histories RUST_BACKTRACE=0 timeout 60 "$binary" $only 2>/dev/null) && continue
        name=$(printf '%s\n' "$said" | sed -n 's/^test \(.*\) \.\.\. FAILED$/\1/p' | head -1)
        echo "${name:-no end within a minute}"
        return
    done
}

unharmed=$(noticed 0)
[ -z "$unharmed" ] || { echo "the tests fail without a fault: $unharmed" >&2; exit 1; }
echo '| | file | was | became | noticed by |'
echo '|---|---|---|---|---|'
survivors=0
for number in ${*:-$(seq "$count")}; do
    by=$(noticed "$number")
    [ -n "$by" ] || { by='**nothing**'; survivors=$((survivors + 1)); }
    row=$(perl -e '
        local $/ = ""; my $n = 0;
        while (<STDIN>) {
            my ($file, $place, $new) = grep { !/^#/ } split /\n/;
            next unless defined $new and ++$n == $ARGV[0];
            $place =~ /\[\[(.*)\]\]/; my $old = $1; s/\|/\\|/g for $old, $new;
            $file =~ s/ \d+$//;
            print "| $n | `$file` | `$old` | `$new` |";
        }' "$number" < "$here/list.txt")
    echo "$row $by |"
done
echo
echo "$count faults, $survivors unnoticed."
[ "$survivors" -eq 0 ]
