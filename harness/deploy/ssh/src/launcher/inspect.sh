# Inspects a host before the upload. Each line of the result begins with `duress`.
echo "duress processor $(uname -m)"
me=$(id -u)
for base in "${TMPDIR:-/tmp}" /var/tmp "$HOME"; do
    # The path is later used in shell commands.
    case $base in [!/]* | *[!A-Za-z0-9/._@-]* | "") continue ;; esac
    # Some directories are mounted noexec.
    trial=$(mktemp "$base/duress-trial-XXXXXX" 2>/dev/null) || continue
    echo '#!/bin/sh' >"$trial" && chmod 700 "$trial" && "$trial" 2>/dev/null
    failed=$?
    rm -f "$trial"
    [ "$failed" = 0 ] || continue
    echo "duress place $base/duress-agent-$me-"
    for copy in "$base/duress-agent-$me-"*; do
        [ -O "$copy" ] && [ ! -h "$copy" ] || continue
        if [ -n "$(find "$copy" -prune -mtime +7)" ]; then
            rm -rf "$copy"
        elif [ -x "$copy/duress" ]; then
            echo "duress copy $copy"
        fi
    done
    break
done
exit 0
