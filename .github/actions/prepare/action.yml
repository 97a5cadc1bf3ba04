name: Prepare
description: Installs what `make` cannot install by itself in the Swift image of Debian 12.
runs:
  using: composite
  steps:
    - shell: bash
      run: |
        apt-get update --quiet=2
        DEBIAN_FRONTEND=noninteractive apt-get install --quiet=2 --yes --no-install-recommends \
          bzip2 ca-certificates curl iproute2 make procps python3 python3-venv tzdata
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
    # scripts/setup installs SeaweedFS, PostgreSQL 18 and actionlint with micromamba.
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
        generate-run-shell: false
