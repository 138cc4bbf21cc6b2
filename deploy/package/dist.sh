#!/bin/sh
# Builds the release artifacts in target/package. For each architecture, there is one archive with `torii` and
# `torii-kube`, and a Debian package and an SBOM for each of the two. The archive and the package of `torii` include Envoy.
# envoy-linux-ARCH.sha256 has the checksum and the origin of that Envoy. SHA256SUMS lists all files.
#
# Environment:
#   ARCH     Architectures to build, for example "amd64 arm64". Fails if a toolchain is missing. If unset, builds every
#            architecture whose toolchain is installed.
#   PROFILE  Cargo profile (default: release). With `dev`, packages the binaries that `make test-package` built.
#   TEST_ENVOY
#            An Envoy to include unverified, for tests without access to GitHub. Only this host's architecture is built, the
#            version ends in ~test, and release.sh refuses to publish the files.
set -eu
cd "$(dirname "$0")/../.."
cargo=${CARGO:-cargo}
target_dir=${CARGO_TARGET_DIR:-target}
out=$target_dir/package
profile=${PROFILE:-release}
host=$(rustc -vV | sed -n 's/^host: //p')
version=$("$cargo" pkgid -p torii-cli | sed 's/.*[@#]//')
[ -z "${TEST_ENVOY:-}" ] || version=$version~test
# tar, cargo-deb and cargo-cyclonedx use this timestamp, which makes their output reproducible.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || echo 0)}
export SOURCE_DATE_EPOCH
umask 022

# Prints the missing prerequisites for building the given target, if any.
missing_prerequisites() {
    [ "$1" != "$host" ] || return 0
    command -v "${1%%-*}-linux-gnu-gcc" >/dev/null || echo "gcc-${1%%-*}-linux-gnu (Debian package)"
    [ -d "$(rustc --print sysroot)/lib/rustlib/$1" ] || echo "\`rustup target add $1\`"
}

# Writes Envoy to the path that cli/Cargo.toml names, and prints its checksum and origin.
write_envoy() {
    if [ -z "${TEST_ENVOY:-}" ]; then
        ARCH=$arch deploy/package/download-envoy.sh target/envoy/envoy
    else
        binary=$(deploy/package/unwrap-envoy.sh "$TEST_ENVOY")
        install -D "$binary" target/envoy/envoy
        echo "$(sha256sum <"$binary" | cut -c -64)  unverified-envoy-for-tests"
    fi
}

# The archive holds the files of the Debian packages, so that there is only one list of them.
write_archive() {
    name=torii-$version-linux-$arch
    root=$out/root
    for package in torii torii-kube; do
        dpkg-deb --extract "$out/${package}_${version}_$arch.deb" "$root"
    done
    mkdir "$root/$name"
    mv "$root/usr/bin" "$root/$name/bin"
    mv "$root"/usr/lib/torii/* "$root/$name/bin"
    mv "$root/etc/torii/run.env" "$root/lib/systemd/system"
    mv "$root/usr/share/doc/torii" "$root/$name/doc"
    mv "$root/lib/systemd/system" "$root/$name/systemd"
    mv "$root/etc/logrotate.d/torii" "$root/$name/systemd/logrotate"
    cp LICENSE "$root/$name/doc"
    cp deploy/systemd/README.md "$root/$name/systemd"
    tar --create --directory "$root" --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner \
        --use-compress-program="gzip --no-name $fast" --file "$out/$name.tar.gz" "$name"
    rm -rf "$root"
}

# cargo-cyclonedx writes an SBOM next to the manifest of every binary in the workspace.
write_sboms() {
    .ci/tool cargo cyclonedx --format json --spec-version 1.5 --describe binaries --target "$target"
    mv cli/torii_bin.cdx.json "$out/torii-linux-$arch.cdx.json"
    mv zone/kube/torii-kube_bin.cdx.json "$out/torii-kube-linux-$arch.cdx.json"
    rm chaos/chaos_bin.cdx.json
}

rm -rf "$out"
mkdir -p "$out"
for arch in ${ARCH:-amd64 arm64}; do
    case $arch in
        amd64) target=x86_64-unknown-linux-gnu ;;
        arm64) target=aarch64-unknown-linux-gnu ;;
        *) echo "unsupported architecture $arch: use amd64 or arm64" >&2; exit 2 ;;
    esac
    missing=$(missing_prerequisites "$target")
    if [ -n "$missing" ]; then
        echo "cannot build for $arch. Missing prerequisites:" "$missing" >&2
        [ -z "${ARCH:-}" ] || exit 1
        continue
    fi
    set -- --locked --profile "$profile"
    if [ "$target" != "$host" ]; then
        [ "$profile" != dev ] && [ -z "${TEST_ENVOY:-}" ] || continue
        set -- "$@" --target "$target"
        export "CARGO_TARGET_$(echo "$target" | tr 'a-z-' 'A-Z_')_LINKER=${target%%-*}-linux-gnu-gcc"
    fi
    write_envoy >"$out/envoy-linux-$arch.sha256"
    if [ "$profile" = dev ]; then
        fast=--fast
    else
        fast=
        "$cargo" build "$@" -p torii-cli -p torii-kube
    fi
    # The built-in compressors are very slow in the unoptimized cargo-deb that .ci/tool installs.
    for package in torii-cli torii-kube; do
        .ci/tool cargo deb "$@" --no-build --compress-system ${fast:+--fast --compress-type gz} \
            ${TEST_ENVOY:+--deb-version "$version"} --package "$package" --output "$out/"
    done
    write_archive
    write_sboms
done
cd "$out"
sha256sum -- * > SHA256SUMS
ls -l
