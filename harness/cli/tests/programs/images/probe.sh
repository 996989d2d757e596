#!/bin/sh
# Prints the view of a container's first process. As root, it also does what database entrypoints do.
printf '<%s>' "$@" "$(id)" "$PWD" "$(umask)"
env | grep -v '^DURESS_CONTROLLER=\|^ANTITHESIS_\|^OPENSSL_ia32cap=\|^GLIBC_TUNABLES=\|^HOSTNAME=' | sort
# The run's directory is under /tmp.
list() {
    find "$@" -regex '/tmp/\(.tmp\|duress\).*' -prune -o -type d -printf '%p %m %U:%G\n' -o -printf '%p %y %m %U:%G %n %s %l\n' | sort
}
echo more >>file
echo new >/data/new
grep -o ' /data ' /proc/mounts /proc/self/mountinfo | sort -u
list /data /srv/kept /tmp /dev/null
[ "$(id -u)" = 0 ] || exit 0
list /srv
find /data ! -user app -exec chown app '{}' +
rm -r /srv/replaced && mkdir /srv/replaced && mv /srv/soft /srv/moved
gosu app sh -c 'id; mkdir /tmp/own; chown 0 /tmp/own; echo $?'
setpriv --reuid app --regid app --clear-groups sh -c 'id; mkdir /data/own'
list /data /srv /tmp
cd /tmp && users-musl "$SEQUENCES" && cd /data && users-static "$SEQUENCES"
