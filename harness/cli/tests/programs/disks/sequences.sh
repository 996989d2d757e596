#!/bin/sh
# Each start lists what the last power loss has left, and runs the node's next sequence, which ends in a stalled call.
number=$(find . -maxdepth 1 -name 'done*' | wc -l)
echo started
if [ ! -d now ]; then
    mkdir now && sync
    exec sleep 1000
fi
mv now "done$number" && mkdir now && sync
echo "left $(echo list . | "$1/steps" "done$number")"
[ -f "$1/$2.$number" ] && "$1/steps" now <"$1/$2.$number"
exec sleep 1000
