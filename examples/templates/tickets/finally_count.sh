#!/bin/sh
# Checks that Redis has counted every ticket that was sold.
set -- /tmp/ticket-*
[ -e "$1" ] || exit 0
counted=$(redis-cli -e -h redis incrby tickets 0)
echo "$# tickets were sold, and Redis has counted $counted"
[ "$counted" -ge $# ]
