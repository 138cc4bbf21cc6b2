#!/usr/bin/env bash
# nftables on Linux 6.18: elements that a rule deletes from a set (`delete @set`) count toward the
# set's size until the next garbage collection, so the set can be both empty and full. Garbage
# collection runs every second, or at the set's `gc-interval`.
#
# Expected: deleting an element frees its slot, whether a command or a rule deletes it.
# Actual: in a set of size 3, `nft delete element` always frees the slot immediately. After packets
#   add and delete 3 elements, `nft list set` shows an empty set, but packets cannot add elements
#   and `nft add element` fails with "Too many open files in system".
# Impact: `size` limits the insertions per garbage collection interval, not the current elements. A
#   long `gc-interval`, which should only delay the cleanup of expired elements, can make such a set
#   unusable for that long. A rule that finds the set full fails silently.
#
# Exits 0 if the behavior reproduces, and non-zero otherwise.
# Requires bash, nft on PATH, and Linux with unprivileged network namespaces.
# Nothing is downloaded, and the host's rules are not changed.
set -euo pipefail

# Run in a new network namespace to isolate this script's packets and rules.
if [ "${1:-}" != inside ]; then
    exec unshare --map-root-user --net "$BASH" "$0" inside
fi

uname -sr
nft --version
ip link set lo up
nft -f - <<'NFT'
table inet demo {
    set ports {
        type inet_service
        size 3
        flags dynamic,timeout
        gc-interval 1h
    }
    chain sent {
        type filter hook output priority 0
        ip daddr 127.0.0.1 add @ports { udp dport }
        ip daddr 127.0.0.2 delete @ports { udp dport }
    }
}
NFT

# Sends a UDP packet to address $1, port $2.
send_packet() {
    echo >"/dev/udp/$1/$2"
}

# Prints whether a packet can add port $1 to the set.
try_add() {
    send_packet 127.0.0.1 "$1"
    if nft get element inet demo ports "{ $1 }" >/dev/null 2>&1; then echo -n "yes "; else echo -n "no "; fi
}

by_command=$(for port in {1..5}; do
    try_add "$port"
    nft delete element inet demo ports "{ $port }" 2>/dev/null || true
done)
by_packets=$(for port in {11..15}; do
    try_add "$port"
    send_packet 127.0.0.2 "$port"
done)
echo "add succeeds after a delete by command: $by_command"
echo "add succeeds after a delete by packet:  $by_packets"
listing=$(nft list set inet demo ports)
add_error=$(nft add element inet demo ports '{ 20 }' 2>&1) || true
echo "$listing"
echo "$add_error"
if [ "$by_command/$by_packets" != 'yes yes yes yes yes /yes yes yes no no ' ] || [[ $listing == *elements* ]] ||
    [[ $add_error != *'Too many open files'* ]]; then
    echo 'nftables no longer behaves as described at the top of this script.' >&2
    exit 1
fi
