#!/bin/sh
# Builds the release artifacts in target/package: a tarball, a Debian package and an SBOM for each architecture, and
# SHA256SUMS.
#
# Environment:
#   ARCH     Architectures to build, for example "amd64 arm64". Fails if a toolchain is missing. If unset, builds every
#            architecture whose toolchain is installed.
#   PROFILE  Cargo profile. Use PROFILE=dev to package the binary that the tests built.
set -eu
cd "$(dirname "$0")/../.."
cargo=${CARGO:-cargo}
target_dir=${CARGO_TARGET_DIR:-target}
out=$target_dir/package
if [ -z "${PROFILE:-}" ]; then
    PROFILE=release
    grep -qx '\[profile\.dist\]' Cargo.toml && PROFILE=dist
fi
profile_dir=$PROFILE
[ "$PROFILE" != dev ] || profile_dir=debug
host=$(rustc -vV | sed -n 's/^host: //p')

# Prints the missing prerequisites for building the given target, if any.
missing_prerequisites() {
    [ "$1" != "$host" ] || return 0
    command -v "${1%%-*}-linux-gnu-gcc" >/dev/null || echo "gcc-${1%%-*}-linux-gnu (Debian package)"
    [ -d "$(rustc --print sysroot)/lib/rustlib/$1" ] || echo "\`rustup target add $1\`"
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
    if [ "$target" = "$host" ]; then
        "$cargo" build --locked --profile "$PROFILE" -p torii-cli --bin torii
        binary=$target_dir/$profile_dir/torii
    else
        linker=CARGO_TARGET_$(echo "$target" | tr 'a-z-' 'A-Z_')_LINKER
        env "$linker=${target%%-*}-linux-gnu-gcc" \
            "$cargo" build --locked --profile "$PROFILE" -p torii-cli --bin torii --target "$target"
        binary=$target_dir/$target/$profile_dir/torii
    fi
    deploy/package/make.sh "$binary" "$arch" "$out"
    deploy/package/sbom.py "$target" > "$out/torii-linux-$arch.cdx.json"
done
cd "$out"
sha256sum -- * > SHA256SUMS
ls -l
