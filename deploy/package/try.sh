#!/bin/sh
# Smoke test for the Debian package. Installs it in a temporary root, runs the commands of torii-global.service and
# torii.service as the service user, and removes the package.
#
# Usage: deploy/package/try.sh PACKAGE.deb
#
# Requires root, namespaces and overlayfs: the temporary root is an overlay on the host's root file system.
set -eu
package=$(realpath "$1")
case ${2:-} in
'')
    [ "$(id -u)" = 0 ] || { echo 'installing a package requires root'; exit 1; }
    unshare --mount --net --pid --fork true 2>/dev/null || { echo 'cannot create namespaces on this host'; exit 1; }
    exec unshare --mount --net --pid --fork --kill-child "$0" "$package" inside
    ;;
inside)
    work=$(mktemp -d)
    mount -t tmpfs none "$work"
    mkdir "$work/upper" "$work/work" "$work/root"
    mount -t overlay overlay -o "lowerdir=/,upperdir=$work/upper,workdir=$work/work" "$work/root" 2>/dev/null || {
        echo 'cannot mount an overlay of the root file system on this host'
        exit 1
    }
    root=$work/root
    mount -t proc proc "$root/proc"
    mount --rbind /dev "$root/dev"
    mount -t tmpfs none "$root/tmp"
    mount -t tmpfs none "$root/run"
    cp "$package" "$root/tmp/torii.deb"
    cp "$0" "$(dirname "$0")/try-gateway.sh" "$root/tmp"
    ip link set lo up
    exec chroot "$root" /tmp/try.sh /tmp/torii.deb installed
    ;;
esac

# The rest runs in the temporary root, and is equivalent to `apt install ./torii.deb` on a host.
cd /
export DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8
dpkg --install "$package"
unit=/lib/systemd/system/torii-global.service
if command -v systemd-analyze >/dev/null; then
    systemd-analyze verify /lib/systemd/system/torii-global.service /lib/systemd/system/torii-zone.service \
        /lib/systemd/system/torii-transparent-proxy.service /lib/systemd/system/torii.service
fi
nofile_limit=$(sed -n 's/^LimitNOFILE=//p' "$unit")
exec_start=$(sed -n 's/^ExecStart=//p' "$unit")
home=$(sed -n 's/^Environment=HOME=//p' "$unit")
install -d -o torii -g torii -m 0700 "$home"
# Replaces the shell with the given command, using the unit's user, environment and limits.
exec_as_service() {
    ulimit -n "$nofile_limit" 2>/dev/null || true
    exec setpriv --reuid torii --regid torii --clear-groups --no-new-privs --inh-caps=-all \
        env -i HOME="$home" PATH=/usr/bin "$@"
}
# shellcheck disable=SC2086 # ExecStart must be split into arguments
exec_as_service $exec_start &
service_pid=$!
attempts=0
until (exec_as_service torii get meshes) >/dev/null 2>&1; do
    attempts=$((attempts + 1))
    if [ "$attempts" -gt 100 ] || ! kill -0 "$service_pid" 2>/dev/null; then
        echo 'the service is not responding' >&2
        (exec_as_service torii get meshes) || true
        exit 1
    fi
    sleep 0.2
done
(exec_as_service torii get meshes)
kill -TERM "$service_pid"
wait "$service_pid" || { echo "the service exited with status $? after SIGTERM" >&2; exit 1; }

# This PATH has no Envoy, so this also checks that `torii` finds the package's.
unit=/lib/systemd/system/torii.service
eval "set -- $(sed -n 's/^ExecStart=//p' "$unit")"
rm -r "$home/.config"
install -d -o torii -g torii -m 0700 "/run/$(sed -n 's/^RuntimeDirectory=//p' "$unit")"
# shellcheck disable=SC2046 # one argument per variable
env -i PATH=/usr/bin $(sed -n 's/^Environment=//p' "$unit") /tmp/try-gateway.sh \
    setpriv --reuid torii --regid torii --clear-groups --no-new-privs \
    --inh-caps=-all,+net_bind_service --ambient-caps=+net_bind_service "$@"
[ -s "$home/.config/torii/context.yaml" ] || { echo 'torii.service did not write the default context file' >&2; exit 1; }

has_nft_rules() { nft list table inet torii >/dev/null 2>&1; }
if command -v nft >/dev/null && torii install transparent-proxy; then
    has_nft_rules
fi
dpkg --remove torii
[ ! -e /usr/bin/torii ] && [ -d "$home" ]
if has_nft_rules; then
    echo 'transparent proxy rules remain after removing the package' >&2
    exit 1
fi
echo 'installed, started, stopped, removed'
