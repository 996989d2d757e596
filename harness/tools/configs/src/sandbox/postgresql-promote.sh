#!/bin/sh
# Promotes the standby that has received the most WAL, as an operator would.
set -eu
bin=$1
shift

sql() { "$bin/psql" -XAt -h "$1" -U duress -c "$2" postgres; }

best=$1 most=0
for standby; do
    received=$(sql "$standby" "SELECT pg_last_wal_receive_lsn() - '0/0'")
    if [ "$received" -gt "$most" ]; then best=$standby most=$received; fi
done
# The new primary has no standbys to wait for.
sql "$best" "ALTER SYSTEM SET synchronous_standby_names = ''"
sql "$best" "SELECT pg_reload_conf(), pg_promote()"
