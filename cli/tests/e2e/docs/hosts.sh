#!/bin/sh
# Simulates Linux hosts on one network, each with the Torii package installed. Run it as root in private network, mount
# and PID namespaces.
#
# Usage: hosts.sh use_binaries TORII ENVOY
#        hosts.sh create NAME=ADDRESS...
#        hosts.sh ssh NAME|ADDRESS COMMAND
#        hosts.sh power_off|power_on NAME
#
# Each host has its own network namespace, home directory, /etc, /var/lib and /tmp. On a host, this script also stands in
# for sudo, ssh, scp and systemctl. The login user is root. Services run as their unit's user, without its sandbox.
set -eu
root=/run/hosts

# Prints the path of Envoy's executable. `make envoy` installs a script that other users may be unable to run.
envoy_executable() {
    "$1" --config-yaml '{}' --concurrency 1 --disable-hot-restart > "$root/envoy.log" 2>&1 &
    until grep -q 'starting main dispatch loop' "$root/envoy.log"; do
        kill -0 $!
        sleep 0.1
    done
    readlink "/proc/$!/exe"
    kill -KILL $!
}

# Makes the files that the hosts start with from the repository, as the package would.
use_binaries() {
    deploy=$(dirname "$0")/../../../../deploy
    mount -t tmpfs -o mode=0755 tmpfs /run
    mkdir -p "$root/bin"
    for program in sudo ssh scp systemctl hosts.sh; do cp "$0" "$root/bin/$program"; done
    touch "$root/bin/torii" "$root/bin/envoy"
    mount --bind "$1" "$root/bin/torii"
    mount --bind "$(envoy_executable "$2")" "$root/bin/envoy"
    cp -r "$deploy/systemd" "$root"
    cp -a /etc "$root/etc"
    mount --bind "$root/etc" /etc
    rm -rf /etc/torii
    install -D -m 0644 -t /etc/torii "$deploy"/package/*.yaml
    sh "$deploy/package/postinst" configure
}

create() {
    ip link add hub up type bridge
    ip address add 10.9.0.2/8 dev hub
    for host in "$@"; do
        name=${host%=*} address=${host#*=}
        mkdir -p "$root/$name/home" "$root/$name/lib" "$root/$name/logs"
        mkdir -m 1777 "$root/$name/tmp"
        cp -a /etc "$root/$name/etc"
        ln -s "$name" "$root/$address"
        ip netns add "$name"
        ip link add "$name" up master hub type veth peer name eth0 netns "$name"
        ssh "$name" "ip link set lo up && ip link set eth0 up && ip address add $address/8 dev eth0"
    done
}

ssh() {
    host=$(realpath -e "$root/$1")
    shift
    # shellcheck disable=SC2016 # the inner shell expands these
    nsenter --net="/run/netns/${host##*/}" unshare --mount \
        env -i HOME="$host/home" PATH="$root/bin:$PATH" sh -ec '
            mount --bind "$0/etc" /etc
            mount --bind "$0/lib" /var/lib
            mount --bind "$0/tmp" /tmp
            cd
            exec sh -ec "$1"' "$host" "$*"
}

# Supports only copies to a path in the remote home directory.
scp() {
    for argument in "$@"; do
        shift
        case $argument in
        *:*) set -- "$@" "$(realpath -e "$root/${argument%:*}")/home/${argument#*:}" ;;
        *) set -- "$@" "$argument" ;;
        esac
    done
    cp "$@"
}

sudo() {
    if [ "$1 ${2:-}" = '-H -u' ]; then
        user=$3
        shift 3
        HOME=$(getent passwd "$user" | cut -d: -f6)
        exec setpriv --reuid "$user" --regid "$user" --clear-groups "$@"
    fi
    exec "$@"
}

# Cuts the host's link before it kills its processes, so that no peer sees a connection close.
power_off() {
    ip link set "$1" down
    while pids=$(ip netns pids "$1") && [ -n "$pids" ]; do
        # shellcheck disable=SC2086 # one argument per process
        kill -KILL $pids 2> /dev/null || true
        sleep 0.05
    done
    ip netns exec "$1" ss --kill --tcp state all > /dev/null 2>&1 || true
    find "$root/$1/tmp" -mindepth 1 -delete
}

power_on() {
    ip link set "$1" up
    # shellcheck disable=SC2016 # the host's shell expands these
    ssh "$1" 'for unit in $(cat ../enabled); do systemctl start "$unit"; done'
}

# Supports `enable --now`, `start`, `restart` and `reload`, for one unit. A service that exits is not restarted.
systemctl() {
    if [ "$1 $2" = 'enable --now' ]; then
        echo "$3" >> "$HOME/../enabled"
        set -- start "$3"
    fi
    instance=${2#*@} log=$HOME/../logs/$2.log pid_file=$HOME/../$2.pid
    unit=$root/systemd/$(echo "$2" | sed 's/@.*/@/').service
    setting() { sed -n "s/%i/$instance/; s/^$1=//p" "$unit"; }
    case $1 in
    start) ;;
    reload) exec env MAINPID="$(cat "$pid_file")" sh -c "$(setting ExecReload)" ;;
    restart)
        kill "$(cat "$pid_file")"
        # Nothing reaps the process, so only its executable goes away.
        while [ -e "/proc/$(cat "$pid_file")/exe" ]; do sleep 0.05; done
        ;;
    *) exit 2 ;;
    esac
    [ -z "$(setting RuntimeDirectory)" ] || rm -rf "/run/$(setting RuntimeDirectory)"
    user=$(setting User)
    install -d -o "$user" -g "$user" -m "$(setting StateDirectoryMode)" "/var/lib/$(setting StateDirectory)"
    [ -z "$(setting RuntimeDirectory)" ] || install -d -o "$user" -g "$user" -m 0700 "/run/$(setting RuntimeDirectory)"
    variables=$(setting Environment | tr -d '"'; setting EnvironmentFile | sed 's/^-//' | xargs -r sed '/^#/d')
    capability=$(setting AmbientCapabilities | sed 's/^CAP_/+/' | tr '[:upper:]' '[:lower:]')
    umask "$(setting UMask)"
    cd /
    # shellcheck disable=SC2046,SC2086 # the settings must be split into arguments
    setpriv --reuid "$user" --regid "$user" --clear-groups ${capability:+--inh-caps=$capability --ambient-caps=$capability} \
        env -i PATH="$root/bin" $variables $(setting ExecStart) < /dev/null >> "$log" 2>&1 &
    echo $! > "$pid_file"
}

case ${0##*/} in
hosts.sh) "$@" ;;
*) "${0##*/}" "$@" ;;
esac
