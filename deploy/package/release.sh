#!/bin/sh
# The steps of a release. .github/workflows/release.yml calls them in this order, on the files in target/package.
#
# Usage: deploy/package/release.sh STEP
#
#   notes TAG  Checks that the checkout is the release TAG, and prints its section of CHANGELOG.md.
#   build      Builds and tests the archive, the packages and the images for this host's architecture. Requires root.
#   sign       Adds the Helm chart, and signs the checksums and the provenance of all files.
#   verify     Checks the signatures, the checksums and the provenance.
#   push       Pushes the images and the chart to REGISTRY, signs them there, and checks the signatures.
#
# Environment:
#   REGISTRY           Where the images go, for example registry.example.com/team. The packaged chart refers to it.
#   COSIGN_KEY         Private key file or KMS URI. With a key, nothing is sent to Sigstore. Without one, Sigstore
#                      certifies the identity of the GitHub workflow and logs the signatures in public.
#   COSIGN_PUBLIC_KEY  The matching public key, for `verify` and `push`.
#   PROFILE            See dist.sh.
#   TEST_ENVOY         See dist.sh.
set -eu
repository=$(realpath "$(dirname "$0")/../..")
out=$(cd "$repository" && realpath --canonicalize-missing "${CARGO_TARGET_DIR:-target}/package")
chart=$repository/deploy/helm/torii
version=$(sed -n 's/^version = "\(.*\)"$/\1/p' "$repository/Cargo.toml")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' INT TERM
fail() {
    echo "$*" >&2
    exit 1
}
tool() { "$repository/.ci/tool" "$@"; }

# Runs a subcommand of cosign that signs.
cosign_sign() {
    if [ -n "${COSIGN_KEY:-}" ]; then
        # These two files name no services.
        tool cosign signing-config create --out "$work/signing-config.json"
        tool cosign trusted-root create --out "$work/trusted-root.json"
        set -- "$@" --key "$COSIGN_KEY" --signing-config "$work/signing-config.json" --trusted-root "$work/trusted-root.json"
    elif [ -z "${GITHUB_WORKFLOW_REF:-}" ]; then
        fail 'set COSIGN_KEY to sign outside a GitHub workflow. "cosign generate-key-pair" creates a key'
    fi
    tool cosign "$@" --yes >/dev/null
}

# Runs a subcommand of cosign that verifies.
cosign_verify() {
    if [ -n "${COSIGN_PUBLIC_KEY:-}" ]; then
        set -- "$@" --key "$COSIGN_PUBLIC_KEY" --insecure-ignore-tlog
    else
        [ -n "${GITHUB_WORKFLOW_REF:-}" ] || fail 'set COSIGN_PUBLIC_KEY to verify outside a GitHub workflow'
        set -- "$@" --certificate-identity "$GITHUB_SERVER_URL/$GITHUB_WORKFLOW_REF" \
            --certificate-oidc-issuer https://token.actions.githubusercontent.com
    fi
    tool cosign "$@" >/dev/null 2>"$work/error" || fail "failed to run cosign $*: $(cat "$work/error")"
}

# Prints the files of the given checksum lists as in-toto resource descriptors.
descriptors() { jq --raw-input '{name: .[66:], digest: {sha256: .[:64]}}' "$@" | jq --slurp .; }

# Prints the predicate of https://slsa.dev/provenance/v1.
provenance() {
    if [ -n "${GITHUB_WORKFLOW_REF:-}" ]; then
        source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY builder=$GITHUB_SERVER_URL/$GITHUB_WORKFLOW_REF
        run=$source/actions/runs/$GITHUB_RUN_ID/attempts/$GITHUB_RUN_ATTEMPT
    else
        source=file://$repository builder=file://$repository/deploy/package/release.sh run=
    fi
    jq --null-input --arg source "$source" --arg builder "$builder" --arg run "$run" --arg version "$version" \
        --arg profile "${PROFILE:-release}" --arg commit "$(git -C "$repository" rev-parse HEAD)" \
        --arg changes "$(git -C "$repository" status --porcelain)" \
        --argjson envoy "$(descriptors "$out"/envoy-linux-*.sha256)" '{
        buildDefinition: {
            buildType: "\($source)/blob/\($commit)/deploy/package/release.sh",
            externalParameters: {version: $version, profile: $profile, uncommittedChanges: ($changes != "")},
            resolvedDependencies: ([{uri: "git+\($source)", digest: {gitCommit: $commit}}] + $envoy)
        },
        runDetails: {builder: {id: $builder}, metadata: {invocationId: $run}}
    }'
}

# Fails unless each archive has a record of a verified Envoy. try-release.sh, with its own key and registry, is exempt.
require_verified_envoy() {
    case ${REGISTRY:-} in 127.0.0.1:*) [ -z "${COSIGN_KEY:-}" ] || return 0 ;; esac
    for archive in "$out"/torii-*-linux-*.tar.gz; do
        arch=${archive##*-}
        grep -qsF '  https://github.com/envoyproxy/envoy/releases/' "$out/envoy-linux-${arch%.tar.gz}.sha256" ||
            fail "$archive has no verified Envoy. Run the step build without TEST_ENVOY"
    done
}

notes() {
    cd "$repository"
    [ "$1" = "v$version" ] || fail "the tag $1 does not match the version $version in Cargo.toml"
    for key in version appVersion; do
        grep -qxF "$key: $version" "$chart/Chart.yaml" || fail "set $key to $version in $chart/Chart.yaml"
    done
    git tag --points-at HEAD | grep -qxF "$1" || fail "the checked-out commit does not have the tag $1"
    [ -z "$(git status --porcelain)" ] || fail 'the checkout has uncommitted changes'
    grep -qE "^## $version \([0-9-]{10}\)$" CHANGELOG.md || fail "CHANGELOG.md lacks the heading \"## $version (YYYY-MM-DD)\""
    awk -v version="$version" '$1 == "##" { selected = $2 == version; next } selected' CHANGELOG.md
}

build() {
    cd "$repository"
    arch=$(dpkg --print-architecture)
    ARCH=$arch deploy/package/dist.sh
    deploy/package/check.sh "$out"
    # The images get the binaries of the archive.
    tar --extract --file "$out"/torii-*-linux-"$arch".tar.gz --directory "$work" --strip-components=1
    deploy/container/build.sh "$work/bin" "$work/bin/envoy" "$version"
    deploy/container/try.sh "$version"
    for image in torii torii-dp; do
        buildah push --quiet "localhost/$image:$version" "oci-archive:$out/$image-$version-linux-$arch.oci.tar:$image:$version"
    done
    # `sign` writes it again, for the files of all architectures.
    rm "$out/SHA256SUMS"
}

sign() {
    require_verified_envoy
    cd "$out"
    rm -f SHA256SUMS ./*.sigstore.json
    cp -r "$chart" "$work/chart"
    [ -z "${REGISTRY:-}" ] || sed -i -E "s,^( +repository: )(torii|torii-dp)$,\1$REGISTRY/\2," "$work/chart/values.yaml"
    tool helm package "$work/chart"
    sha256sum -- * >"$work/SHA256SUMS"
    mv "$work/SHA256SUMS" .
    provenance >"$work/provenance.json"
    jq --argjson subject "$(descriptors SHA256SUMS)" \
        '{_type: "https://in-toto.io/Statement/v1", subject: $subject, predicateType: "https://slsa.dev/provenance/v1", predicate: .}' \
        "$work/provenance.json" >"$work/statement.json"
    cosign_sign sign-blob --bundle SHA256SUMS.sigstore.json SHA256SUMS
    cosign_sign attest-blob --bundle provenance.sigstore.json --type slsaprovenance1 --statement "$work/statement.json" SHA256SUMS
}

verify() {
    cd "$out"
    cosign_verify verify-blob --bundle SHA256SUMS.sigstore.json SHA256SUMS
    sha256sum --check --quiet SHA256SUMS
    for file in *; do
        case $file in
        SHA256SUMS | SHA256SUMS.sigstore.json | provenance.sigstore.json) ;;
        *)
            # By digest, because cosign refuses to read a file of more than 128 MiB here.
            cosign_verify verify-blob-attestation --bundle provenance.sigstore.json --type slsaprovenance1 \
                --digestAlg sha256 --digest "$(sha256sum <"$file" | cut -c -64)"
            ;;
        esac
    done
}

# Signs the image or chart with the given digest reference, and attaches the provenance.
sign_in_registry() {
    cosign_sign sign "$1"
    cosign_sign attest --type slsaprovenance1 --predicate "$work/provenance.json" "$1"
    cosign_verify verify "$1"
    cosign_verify verify-attestation --type slsaprovenance1 "$1"
    echo "pushed and signed $1"
}

push() {
    : "${REGISTRY:?set it to the registry for the images, for example registry.example.com/team}"
    require_verified_envoy
    verify
    tool helm show values "torii-$version.tgz" | grep -qF "repository: $REGISTRY/torii" ||
        fail "the chart does not refer to $REGISTRY. Run the step sign again with this REGISTRY"
    jq --raw-output .dsseEnvelope.payload provenance.sigstore.json | base64 --decode | jq .predicate >"$work/provenance.json"
    for image in torii torii-dp; do
        index=$(buildah manifest create "$image-index-$$")
        for archive in "$image-$version"-linux-*.oci.tar; do
            buildah manifest add "$index" "oci-archive:$out/$archive" >/dev/null
        done
        buildah manifest push --quiet --all --rm --format oci --digestfile "$work/digest" "$index" "docker://$REGISTRY/$image:$version"
        sign_in_registry "$REGISTRY/$image@$(cat "$work/digest")"
    done
    tool helm push "torii-$version.tgz" "oci://$REGISTRY/charts" >"$work/log" 2>&1 || fail "$(cat "$work/log")"
    sign_in_registry "$REGISTRY/charts/torii@$(sed -n 's/^Digest: //p' "$work/log")"
}

case ${1:-} in
notes) notes "${2:?missing TAG, for example v$version}" ;;
build | sign | verify | push) "$1" ;;
*) echo "usage: $0 notes TAG | build | sign | verify | push" >&2 && exit 2 ;;
esac
