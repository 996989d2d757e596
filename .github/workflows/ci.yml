# Runs the linters and the tests for a pull request, and for each commit on main. Each night it runs the sweeps.
name: ci
on:
  pull_request:
  push: {branches: [main]}
  schedule: [{cron: '17 3 * * *'}]
permissions:
  contents: read
concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  # The README's two commands, as an ordinary user and without cargo-nextest.
  quick:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - run: rustup toolchain install
      - run: sudo sysctl -qw kernel.apparmor_restrict_unprivileged_userns=0 kernel.yama.ptrace_scope=0
      - run: cargo run --locked -- run
      # With CI set, a test whose server is not installed would fail instead of being ignored.
      - run: env -u CI cargo xtask test
  # Some tests expect the bugs of Debian 12's packages, so this job runs in a Debian container.
  all:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - uses: mamba-org/setup-micromamba@v2
        with: {micromamba-binary-path: "${{ runner.temp }}/bin/micromamba", init-shell: none}
      - run: sudo sysctl -qw kernel.apparmor_restrict_unprivileged_userns=0 kernel.yama.ptrace_scope=0
      # The tests create namespaces and loop devices, and start a Docker daemon whose data in /tmp cannot be on overlayfs.
      - name: Run .ci/run
        env:
          STEPS: ${{ github.event_name == 'schedule' && 'doc examples sweeps' || '' }}
        run: |
          docker run --rm --init --privileged --env STEPS --volume /dev:/dev --volume /tmp \
            --volume "$RUNNER_TEMP/bin/micromamba:/usr/local/bin/micromamba:ro" \
            --volume "$PWD:/checkout:ro" rust:1.95-bookworm \
            sh -ec 'cp -r /checkout /duress; cd /duress; rustup toolchain install; .ci/run $STEPS'
