name: Duress
description: Runs a suite of Jepsen-style fault-injection tests
branding: {icon: alert-triangle, color: red}
inputs:
  suite:
    description: The suite file; see `duress explain ci`
    required: true
  time-limit:
    description: Time limit of the suite (default 20m)
  shard:
    description: The shard to run in a job matrix, such as 2/5 (default 1/1)
  runs-dir:
    description: Directory for stored runs, whose logs may hold secrets (default duress-runs)
  from-source:
    description: Set to true to build the action's own commit instead of downloading a release
    default: "false"
  time:
    description: Alias of time-limit
  partition:
    description: Alias of shard
  out:
    description: Alias of runs-dir
outputs:
  sarif:
    description: Path of the SARIF file, for github/codeql-action/upload-sarif
    value: ${{ steps.suite.outputs.sarif }}
  junit:
    description: Path of the JUnit XML file
    value: ${{ steps.suite.outputs.junit }}
runs:
  using: composite
  steps:
    - name: Download Duress
      id: download
      shell: bash
      env:
        REPOSITORY: ${{ github.server_url }}/${{ github.action_repository || github.repository }}
        FROM_SOURCE: ${{ inputs.from-source }}
      run: |
        [[ $FROM_SOURCE =~ ^(true|false)$ ]] || { echo "::error::from-source must be true or false"; exit 1; }
        version=$(sed -n 's/^version = "\(.*\)"/\1/p' "$GITHUB_ACTION_PATH/Cargo.toml")
        archive="duress-$version-$(uname -m)-linux.tar.gz"
        fetch() { curl -fsSLO --retry 3 --max-time 300 "$REPOSITORY/releases/download/v$version/$1"; }
        mkdir -p "$RUNNER_TEMP/duress"
        cd "$RUNNER_TEMP/duress"
        echo "$PWD/bin" >> "$GITHUB_PATH"
        if [ "$FROM_SOURCE" = false ] && fetch "$archive"; then
          if ! { fetch SHA256SUMS && grep " $archive\$" SHA256SUMS | sha256sum --check; }; then
            echo "::error::Checksum verification failed for $archive"
            exit 1
          fi
          tar -xzf "$archive" --strip-components=1
        else
          [ "$FROM_SOURCE" = true ] || echo "::warning::Cannot download $archive; building from source"
          # The cache key is a hash of the sources, because a ref such as main can move.
          cd "$GITHUB_ACTION_PATH"
          hash=$(find . \( -name .git -o -path ./target \) -prune -o -type f -print0 | sort -z | xargs -0 sha256sum | sha256sum)
          echo "source=${ImageOS:-linux}-${hash%% *}" >> "$GITHUB_OUTPUT"
        fi
    - name: Restore a source build
      id: cache
      if: steps.download.outputs.source != ''
      uses: actions/cache/restore@v5
      with:
        path: ${{ runner.temp }}/duress/bin
        key: duress-${{ runner.arch }}-${{ steps.download.outputs.source }}
    - name: Build Duress from source
      id: build
      if: steps.download.outputs.source != '' && steps.cache.outputs.cache-hit != 'true'
      shell: bash
      run: |
        cd "$GITHUB_ACTION_PATH"
        cargo install --locked --force --path harness/cli --root "$RUNNER_TEMP/duress"
    # A separate step, because actions/cache saves nothing when the suite fails.
    - name: Save the source build
      if: steps.build.outcome == 'success'
      uses: actions/cache/save@v5
      with:
        path: ${{ runner.temp }}/duress/bin
        key: ${{ steps.cache.outputs.cache-primary-key }}
    - name: Allow user namespaces
      shell: bash
      # Ubuntu 24.04 restricts them with AppArmor. Other systems lack this setting.
      run: sudo -n sysctl -qw kernel.apparmor_restrict_unprivileged_userns=0 || true
    - name: Run the suite
      id: suite
      shell: bash
      env:
        SUITE: ${{ inputs.suite }}
        TIME_LIMIT: ${{ inputs.time-limit || inputs.time || '20m' }}
        SHARD: ${{ inputs.shard || inputs.partition || '1/1' }}
        RUNS_DIR: ${{ inputs.runs-dir || inputs.out || 'duress-runs' }}
      # Duress detects GitHub Actions, and writes annotations and the job summary itself.
      run: |
        echo "sarif=$RUNS_DIR/duress.sarif" >> "$GITHUB_OUTPUT"
        echo "junit=$RUNS_DIR/junit.xml" >> "$GITHUB_OUTPUT"
        "$RUNNER_TEMP/duress/bin/duress" suite "$SUITE" --time-limit "$TIME_LIMIT" --shard "$SHARD" \
          --runs-dir "$RUNS_DIR" --junit "$RUNS_DIR/junit.xml" --sarif "$RUNS_DIR/duress.sarif"
