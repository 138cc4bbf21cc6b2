#!/bin/sh
# Downloads a release binary of the Envoy project, and prints its checksum and URL. Requires curl and gpg.
#
# Usage: download-envoy.sh FILE [VERSION]
#
# FILE is replaced only if the binary matches the checksum that Envoy's maintainers have signed. VERSION defaults to the
# one that Torii is tested with. ARCH selects amd64 or arm64 instead of this host's architecture.
set -eu
# The Makefile reads this line.
tested_version=1.40.2
releases=https://github.com/envoyproxy/envoy/releases/download
key_url=https://raw.githubusercontent.com/envoyproxy/envoy/main/envoy-maintainers-public.key
fingerprint=0AFCE836BA4D1D35763C8523D8CDC3750181F31F

fail() {
    echo "$*" >&2
    exit 1
}
file=${1:-}
version=${2:-$tested_version}
case $file in '' | -*) fail "usage: $0 FILE [VERSION]" ;; esac
case $version in *[!0-9.]*) fail "invalid version $version: use a number such as $tested_version" ;; esac
arch=${ARCH:-$(uname -m)}
case $arch in
amd64 | x86_64) asset=envoy-$version-linux-x86_64 ;;
arm64 | aarch64) asset=envoy-$version-linux-aarch_64 ;;
*) fail "unsupported architecture $arch: use amd64 or arm64" ;;
esac
for program in curl gpg; do
    command -v $program >/dev/null || fail "$program not found. Install it to download Envoy"
done

# In the same directory, so that a rename can replace the file of a running Envoy.
mkdir -p "$(dirname "$file")"
work=$(mktemp -d "$file.XXXXXX")
trap 'rm -rf "$work"' EXIT
trap 'exit 1' INT TERM
download() { curl --fail --silent --show-error --location --retry 3 --output "$work/$1" "$2" || fail "failed to download $2"; }
run_gpg() { gpg --homedir "$work" --batch --no-autostart "$@" 2>"$work/log"; }

download key "$key_url"
download signed "$releases/v$version/checksums.txt.asc"
run_gpg --output "$work/pubring.gpg" --dearmor "$work/key" || fail "invalid key at $key_url: $(cat "$work/log")"
# The output has only the text that the signature covers.
run_gpg --status-file "$work/status" --output "$work/checksums" --verify "$work/signed" ||
    fail "invalid signature on the checksums of Envoy $version: $(cat "$work/log")"
grep -q "^\[GNUPG:\] VALIDSIG .* $fingerprint$" "$work/status" ||
    fail "the checksums of Envoy $version are not signed by the key $fingerprint"
! grep -qE '^\[GNUPG:\] (REV|EXP)KEYSIG ' "$work/status" || fail "the key that signed Envoy $version is revoked or has expired"
# Some releases list each file with the directory in which it was built.
expected=$(awk -v asset="$asset" '{ sub(/.*\//, "", $2) } $2 == asset { print $1 }' "$work/checksums")
[ -n "$expected" ] || fail "the signed checksums of Envoy $version lack $asset"

download envoy "$releases/v$version/$asset"
actual=$(sha256sum <"$work/envoy" | cut -c -64)
[ "$actual" = "$expected" ] || fail "$asset has the checksum $actual, but Envoy's maintainers signed $expected"
chmod 0755 "$work/envoy"
mv --force --no-target-directory "$work/envoy" "$file"
echo "$actual  $releases/v$version/$asset"
