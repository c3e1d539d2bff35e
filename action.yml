name: Rashomon
description: Searches a distributed system for bugs under faults. Needs a Linux runner.
inputs:
  system:
    description: System files, built-in systems or families, separated by spaces; or `--all`.
    required: true
  budget:
    description: For how long to search.
    default: 10m
  shard:
    description: Which part of the seeds to run, such as 2/4.
    default: 1/1
  flags:
    description: More flags of `rashomon explore`, separated by spaces.
    default: ""
  as-root:
    description: Whether to search as root if sudo needs no password. `--disk ext4` and the key `user` need root.
    default: "true"
outputs:
  results:
    description: The folder with the runs, index.html, junit.xml and summary.md. The data of nodes in it can contain secrets.
    value: ${{ steps.names.outputs.results }}
runs:
  using: composite
  steps:
    - id: names
      shell: bash
      env:
        SYSTEM: ${{ inputs.system }}
        SHARD: ${{ inputs.shard }}
        # In a composite action, these two work only in `env`. A nested action can change them, so this step is first.
        ACTION_REPOSITORY: ${{ github.action_repository }}
        ACTION_REF: ${{ github.action_ref }}
      run: bash "$GITHUB_ACTION_PATH/deploy/names.sh" >>"$GITHUB_OUTPUT"
    - id: cache
      uses: actions/cache/restore@v6
      with:
        path: ${{ steps.names.outputs.bin }}
        key: ${{ steps.names.outputs.key }}
    - shell: bash
      env:
        BIN: ${{ steps.names.outputs.bin }}
        RELEASES: ${{ steps.names.outputs.releases }}
        REF: ${{ steps.names.outputs.ref }}
      run: |
        sh "$GITHUB_ACTION_PATH/deploy/download.sh" "$BIN" ||
          sh "$GITHUB_ACTION_PATH/deploy/install.sh" "$BIN"
        echo "$BIN" >>"$GITHUB_PATH"
    # Saved now, so that a job that finds a bug also fills the cache.
    - if: steps.cache.outputs.cache-hit != 'true'
      uses: actions/cache/save@v6
      with:
        path: ${{ steps.names.outputs.bin }}
        key: ${{ steps.names.outputs.key }}
    - shell: bash
      run: sh "$GITHUB_ACTION_PATH/deploy/enable-tun.sh"
    - shell: bash
      env:
        SYSTEM: ${{ inputs.system }}
        BUDGET: ${{ inputs.budget }}
        SHARD: ${{ inputs.shard }}
        FLAGS: ${{ inputs.flags }}
        AS_ROOT: ${{ inputs.as-root }}
        OUT: ${{ steps.names.outputs.results }}
      run: sh "$GITHUB_ACTION_PATH/deploy/explore.sh"
    - if: ${{ !cancelled() }}
      shell: bash
      env:
        RESULTS: ${{ steps.names.outputs.results }}
        UPLOAD: ${{ steps.names.outputs.upload }}
      run: python3 "$GITHUB_ACTION_PATH/deploy/collect.py" "$RESULTS" "$UPLOAD"
    - if: ${{ !cancelled() }}
      uses: actions/upload-artifact@v7
      with:
        name: ${{ steps.names.outputs.artifact }}
        path: ${{ steps.names.outputs.upload }}
