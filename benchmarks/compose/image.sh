#!/usr/bin/env bash
# Writes the image of all projects to the file $1, in the format of `docker save`. It is made of installed Debian programs.
set -euo pipefail
umask 022
here=$(realpath "$(dirname "$0")")
archive=$(realpath -m "$1")
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"

postgres=$(printf '%s\n' /usr/lib/postgresql/* | sort -V | tail -1)
files=(
    /usr/bin/{sh,curl,locale,mv,rm,sync,python3,redis-cli,redis-server} /usr/sbin/nginx
    "/usr/lib/$(readlink /usr/bin/python3)" /usr/lib/python3/dist-packages/{psycopg2,redis,async_timeout,packaging}
    "$postgres"/bin/{initdb,pg_isready,postgres} "$postgres"/lib/{dict_snowball,plpgsql}.so "${postgres/lib/share}"
    /usr/share/zoneinfo/UTC
)
mkdir -p root/{app,etc/nginx,run,var/lib/nginx,var/log/nginx}
mkdir -m 1777 root/{data,tmp}
tar --create --dereference --exclude 'config-3*' --exclude man -C / "${files[@]#/}" | tar --extract -C root
find root -type f \( -path '*bin/*' -o -name '*.so' \) -exec ldd {} + |
    grep -oP '\s\K/\S+' | sort -u | xargs cp --parents --target-directory root
install "$here/start-postgres" root/usr/bin
ln -s usr/bin root/bin
printf '%s::/:/bin/sh\n' root:x:0:0 postgres:x:999:999 nobody:x:65534:65534 >root/etc/passwd
printf '%s:\n' root:x:0 postgres:x:999 nogroup:x:65534 >root/etc/group

tar --create --file layer.tar --owner 0 --group 0 -C root .
cat >config.json <<EOF
{
  "architecture": "$(dpkg --print-architecture)",
  "os": "linux",
  "config": {
    "Env": ["PATH=/usr/bin:/usr/sbin:$postgres/bin", "PYTHONUNBUFFERED=1", "PYTHONDONTWRITEBYTECODE=1"],
    "WorkingDir": "/app"
  },
  "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum layer.tar | cut -d ' ' -f 1)"]}
}
EOF
echo '[{"Config": "config.json", "RepoTags": ["duress-benchmark:latest"], "Layers": ["layer.tar"]}]' >manifest.json
tar --create --file "$archive" manifest.json config.json layer.tar
