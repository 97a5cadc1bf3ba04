name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  verify-full:
    runs-on: ubuntu-24.04
    timeout-minutes: 330
    container:
      image: swift:6.3-bookworm
      # The tests mount file systems, create network namespaces, and expect orphaned processes to be reaped.
      options: --privileged --init
    steps:
      # The previous release is built from the history.
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - id: previous
        run: echo "commit=$(sed -n 's/^RELEASED_COMMIT := //p' Makefile)" >>"$GITHUB_OUTPUT"
      - uses: actions/cache@v4
        with:
          path: .build-released/*/weir
          key: released-bookworm-${{ runner.arch }}-${{ steps.previous.outputs.commit }}
      - run: make verify-full
      - if: failure() || cancelled()
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: .build-release/verify-full/*.log
          include-hidden-files: true
