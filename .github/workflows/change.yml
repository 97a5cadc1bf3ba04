name: Change

on:
  pull_request:
  push:
    branches: [main]
  workflow_call:

permissions:
  contents: read

jobs:
  verify:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: swift:6.3-bookworm
      # The tests mount file systems, create network namespaces, and expect orphaned processes to be reaped.
      options: --privileged --init
    steps:
      # The history shows which files have changed, and they select the part of the long checks.
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - run: make verify
        env:
          BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
