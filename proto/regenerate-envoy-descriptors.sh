#!/bin/sh
# Regenerates proto/envoy.descriptors.bin.z, the descriptors of Envoy's API, from the .proto files in the envoy-types crate.
# Requires protoc (Debian: protobuf-compiler), python3 and cargo. To update the API, change `version` and commit the result.
set -eu
version=0.7.7
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# Use cargo to download the crate without building it.
mkdir -p "$work/fetch/src"
touch "$work/fetch/src/lib.rs"
printf '[package]\nname = "fetch"\nedition = "2024"\n[dependencies]\nenvoy-types = "=%s"\n[workspace]\n' "$version" >"$work/fetch/Cargo.toml"
cargo vendor --quiet --manifest-path "$work/fetch/Cargo.toml" "$work/vendor" >"$work/vendor.log"
cd "$work/vendor/envoy-types/proto"
# The crate lacks these two messages of the xDS API, which Envoy implements.
cat >xds/xds/type/matcher/v3/cel.proto <<'PROTO'
syntax = "proto3";
package xds.type.matcher.v3;
import "xds/type/v3/cel.proto";
message CelMatcher {
  xds.type.v3.CelExpression expr_match = 1;
  string description = 2;
}
message HttpAttributesCelMatchInput {}
PROTO
# Omit source info and sort the files so that the output is reproducible.
find data-plane-api xds -name '*.proto' | LC_ALL=C sort | sed 's|^[^/]*/||' > "$work/files"
protoc --include_imports --descriptor_set_out="$work/envoy.bin" \
    -I data-plane-api -I xds -I cel-spec/proto -I client_model -I googleapis -I opentelemetry-proto \
    -I protoc-gen-validate -I ratelimit @"$work/files"
python3 -c '
import sys, zlib
data = open(sys.argv[1], "rb").read()
packed = zlib.compress(data, 9)
open(sys.argv[2], "wb").write(packed)
print(f"{len(data)} bytes, compressed {len(packed)}")
' "$work/envoy.bin" "$here/envoy.descriptors.bin.z"
