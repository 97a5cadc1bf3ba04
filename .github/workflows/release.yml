name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  verify:
    uses: ./.github/workflows/change.yml

  # The packages and the image must use the libraries of Debian 12.
  package:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container: swift:6.3-bookworm
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - run: make package
        env:
          DEBFULLNAME: ${{ vars.DEBFULLNAME }}
          DEBEMAIL: ${{ vars.DEBEMAIL }}
      - name: Compare the tag with the version
        run: |
          version=$(.build-release/release/weir --version | cut -d ' ' -f 2)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "the tag is $GITHUB_REF_NAME, but the binary reports $version; change ToolVersion.current or the tag" >&2
            exit 1
          fi
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: |
            .build-release/package/
            .build-release/release/weir
          include-hidden-files: true
          if-no-files-found: error

  publish:
    needs: [verify, package]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          name: release
          path: .build-release
      - name: Build the image
        run: |
          version=${GITHUB_REF_NAME#v}
          make -o build image CONTAINER_TOOL=docker IMAGE="weir:$version"
          docker run --rm "weir:$version" --version
          docker save "weir:$version" | gzip >".build-release/package/weir-$version-image.tar.gz"
      - name: Draft the release
        run: |
          awk '/^## / { sections++; next } sections == 1' CHANGELOG.md >"$RUNNER_TEMP/notes.md"
          (cd .build-release/package && sha256sum weir* >SHA256SUMS)
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file "$RUNNER_TEMP/notes.md" .build-release/package/*
