name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  binary:
    strategy:
      matrix:
        include:
          - { machine: x86_64, runner: ubuntu-24.04 }
          - { machine: aarch64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    env:
      FILE: dist/pcsx-${{ matrix.machine }}
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: make onefile BINARY="$FILE"
      - run: make try-onefile BINARY="$FILE" VERSION="${GITHUB_REF_NAME#v}"
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.machine }}
          path: ${{ env.FILE }}
          if-no-files-found: error

  packages:
    runs-on: ubuntu-24.04
    # The oldest system that the deb supports. It can build the rpms too.
    container: debian:12
    timeout-minutes: 30
    steps:
      # Without git, the checkout has no commit, and the packages get the plain version.
      - uses: actions/checkout@v4
      - run: ./.ci/install ca-certificates debhelper dh-python dpkg-dev make python3-pip python3-setuptools rpm
      - run: make deb rpm
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: dist/
          if-no-files-found: error

  publish:
    needs: [binary, packages]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          path: dist
          merge-multiple: true
      - run: make checksums
      - run: gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --notes "See CHANGELOG.md."
        env:
          GH_TOKEN: ${{ github.token }}
