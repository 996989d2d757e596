#!/bin/sh
# Buys a ticket. Redis may be unreachable, but it must not issue a number twice.
ticket=$(redis-cli -e -h redis incr tickets) || exit 0
mkdir "/tmp/ticket-$ticket" 2>/dev/null && exit 0
echo "ticket $ticket was sold twice"
exit 1
