# The steps are in deploy/package/release.sh so that they can run anywhere. See docs/internals/releasing.md.
# No job restores a cache, so that no other run can affect what is signed.
name: Release
on:
  push:
    tags: ["v*"]
  # Builds and tests the files, but does not sign or publish them.
  workflow_dispatch:
permissions:
  contents: read
jobs:
  build:
    name: build ${{ matrix.arch }}
    strategy:
      matrix:
        include:
          - { arch: amd64, runner: ubuntu-24.04 }
          - { arch: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    container:
      # Binaries that are built on the runner itself would need a newer C library than Debian 12 has.
      image: rust:1.100.1-bookworm
      # The tests of the package and the images create namespaces, and buildah's storage cannot be on an overlay.
      options: --privileged --volume /var/lib/containers
    steps:
      - uses: actions/checkout@v5
        with:
          ref: ${{ github.ref }}
          persist-credentials: false
      - run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          echo "RUSTUP_TOOLCHAIN=$RUST_VERSION" >> "$GITHUB_ENV"
      - if: github.event_name == 'push'
        run: deploy/package/release.sh notes "$GITHUB_REF_NAME"
      - run: .ci/install buildah curl dpkg-dev gpg iproute2 mmdebstrap nftables
      - run: deploy/package/release.sh build
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.arch }}
          path: target/package
          compression-level: 0
          if-no-files-found: error
  # Only this job can sign and publish, and it compiles nothing.
  publish:
    if: github.event_name == 'push'
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      id-token: write
      packages: write
    steps:
      - uses: actions/checkout@v5
        with:
          ref: ${{ github.ref }}
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: actions/download-artifact@v4
        with:
          path: target/package
          merge-multiple: true
      # The name of an image must be in lowercase.
      - run: echo "REGISTRY=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}" >> "$GITHUB_ENV"
      - run: deploy/package/release.sh notes "$GITHUB_REF_NAME" > "$RUNNER_TEMP/notes.md"
      - run: deploy/package/release.sh sign
      - run: echo "$TOKEN" | docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
        env:
          TOKEN: ${{ github.token }}
      - run: deploy/package/release.sh push
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file "$RUNNER_TEMP/notes.md" target/package/*
        env:
          GH_TOKEN: ${{ github.token }}
