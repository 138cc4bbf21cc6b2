#!/bin/sh
# Packages a `torii` binary and the units in deploy/systemd as a tarball, a Debian package, or both (the default).
#
# Usage: deploy/package/make.sh BINARY amd64|arm64 OUT_DIR [tar|deb]
#
# The output is reproducible. Set COMPRESS=none to skip compressing the Debian package, which speeds up tests.
set -eu
binary=$(realpath "$1") arch=$2 out=$3 formats=${4:-tar deb}
cd "$(dirname "$0")/../.."
version=$(sed -n '/^\[workspace.package\]/,/^$/s/^version = "\(.*\)"/\1/p' Cargo.toml)
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || echo 0)}
export SOURCE_DATE_EPOCH
umask 022
mkdir -p "$out"
out=$(realpath "$out")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Contents common to both formats: the stripped binary and offline documentation.
mkdir -p "$work/bin" "$work/doc"
case $arch in
    amd64) strip=x86_64-linux-gnu-strip ;;
    arm64) strip=aarch64-linux-gnu-strip ;;
    *) echo "unsupported architecture $arch: use amd64 or arm64" >&2; exit 2 ;;
esac
command -v "$strip" >/dev/null || strip=strip
"$strip" -o "$work/bin/torii" "$binary"
chmod 755 "$work/bin/torii"
cp README.md CHANGELOG.md SECURITY.md LICENSE docs/install/vms.md \
    docs/reference/defaults.md docs/reference/metrics.md docs/reference/rest-api.md "$work/doc"
cp -r deploy/examples "$work/doc/examples"

pack_tar() {
    name=torii-$version-linux-$arch
    mkdir "$work/$name"
    cp -r "$work/bin" "$work/doc" deploy/systemd "$work/$name"
    tar --create --directory "$work" --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner \
        "$name" | gzip -n > "$out/$name.tar.gz"
    echo "$out/$name.tar.gz"
}

pack_deb() {
    root=$work/deb
    mkdir -p "$root/DEBIAN" "$root/usr/bin" "$root/usr/share/doc" "$root/lib/systemd/system" "$root/etc/torii"
    cp "$work/bin/torii" "$root/usr/bin"
    cp -r "$work/doc" "$root/usr/share/doc/torii"
    mv "$root/usr/share/doc/torii/LICENSE" "$root/usr/share/doc/torii/copyright"
    for unit in deploy/systemd/*.service; do
        sed 's|/usr/local/bin/|/usr/bin/|' "$unit" > "$root/lib/systemd/system/${unit##*/}"
    done
    cp deploy/package/global.yaml deploy/package/zone.yaml "$root/etc/torii"
    printf '/etc/torii/%s\n' global.yaml zone.yaml > "$root/DEBIAN/conffiles"
    install -m 755 deploy/package/postinst deploy/package/prerm deploy/package/postrm "$root/DEBIAN"
    # Depend on the newest glibc symbol version that the binary uses.
    glibc=$(readelf --version-info "$root/usr/bin/torii" | grep -o 'GLIBC_[0-9.]*' | sort -uV | tail -1)
    cat > "$root/DEBIAN/control" <<EOF
Package: torii
Version: $version
Architecture: $arch
Maintainer: Torii maintainers <maintainers@torii.invalid>
Installed-Size: $(du -sk "$root" | cut -f1)
Depends: libc6 (>= ${glibc#GLIBC_}), passwd
Recommends: ca-certificates, iproute2, nftables
Section: net
Priority: optional
Description: multi-zone control plane for Envoy gateways
 Torii stores gateway configuration in a replicated global control plane and
 syncs it to every zone. Each zone configures its Envoy proxies and keeps
 serving while the global control plane is unavailable. Torii is compatible
 with Kuma resources, tools and zones.
EOF
    find "$root" -exec touch --no-dereference --date="@$SOURCE_DATE_EPOCH" {} +
    dpkg-deb --root-owner-group -Z"${COMPRESS:-xz}" --build "$root" "$out/torii_${version}_$arch.deb" >/dev/null
    echo "$out/torii_${version}_$arch.deb"
}

for format in $formats; do
    "pack_$format"
done
