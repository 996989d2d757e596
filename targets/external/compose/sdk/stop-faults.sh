#!/bin/sh
# $ANTITHESIS_STOP_FAULTS: asks the controller for a period without faults, and returns once all faults are healed.
# The controller answers by running this script with `--grant PID`.
set -e
umask 0
directory=${0%/*}
case $#:$1 in
2:--grant)
    echo >"$directory/granted.$2"
    exit
    ;;
1: | 1:. | 1:*[!0-9.]* | 1:*.*.* | [!1]* | 1[!:]*)
    echo "usage: $0 SECONDS" >&2
    exit 2
    ;;
esac
: >"$directory/granted.$$"
echo "{\"pid\": $$, \"seconds\": \"$1\"}" >>"$directory/quiet.jsonl"
# The end of the run, or the time limit of the calling command, ends this wait.
until [ -s "$directory/granted.$$" ]; do
    sleep 0.1 2>/dev/null || sleep 1
done
