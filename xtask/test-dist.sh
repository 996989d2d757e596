#!/usr/bin/env bash
# Tests this machine's archive and Debian package in a temporary directory. Run it as an unprivileged user.
set -euo pipefail
trap 'echo "test-dist.sh: line $LINENO failed: $BASH_COMMAND" >&2' ERR
[ "$(id -u)" != 0 ] || { echo "test-dist.sh: run this test as an unprivileged user" >&2; exit 1; }
cd "${1:?usage: test-dist.sh DIRECTORY}"
sha256sum --check SHA256SUMS

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/archive"
tar -xzf "$(grep -o "duress-.*-$(uname -m)-linux.tar.gz" SHA256SUMS)" -C "$work/archive" --strip-components=1
dpkg-deb --extract "$(grep -o "duress_.*_$(dpkg --print-architecture).deb" SHA256SUMS)" "$work/deb"

for prefix in "$work/archive" "$work/deb/usr"; do
    cd "$(mktemp -d -p "$work")"
    duress=$prefix/bin/duress
    bash -n "$prefix/share/bash-completion/completions/duress"
    gzip --test "$prefix"/share/man/man1/duress{,-run}.1.gz
    "$duress" explain install > /dev/null
    "$duress" init examples
    diff -r examples "$prefix/share/doc/duress/examples"
    "$duress" suite examples/ci/suite.yaml
    "$duress" run --nodes 3 --faults partition,kill --duration 10s --rate 100 --seed 1
    # A static binary has no interpreter, and a stripped one has no symbol table.
    sections=$(readelf --sections --wide "$duress")
    [[ $sections != *.interp* && $sections != *.symtab* ]]
done
echo "The archive and the Debian package passed."
