# GitHub Actions: copy this file to .github/workflows/duress.yml, and set the paths of your two suites.
# OWNER/duress is a placeholder for your own tagged copy of Duress; see `duress explain ci`.
name: duress
on:
  push: {branches: [main]}
  pull_request:
  schedule: [{cron: "17 2 * * *"}]
permissions:
  contents: read
  # For the upload to code scanning. A private repository needs both.
  actions: read
  security-events: write
jobs:
  suite:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    strategy:
      fail-fast: false
      matrix: {shard: [1, 2]}
    steps:
      - uses: actions/checkout@v6
      # Hunts save their failing seeds only if this directory exists.
      - run: mkdir -p duress-seeds
      - uses: OWNER/duress@v0.2.1
        id: duress
        with:
          # Remove this input if your copy has a release to download.
          from-source: true
          # The suite sets the length of each hunt. The time limit is only an upper bound.
          suite: ${{ github.event_name == 'schedule' && 'examples/ci/nightly.yaml' || 'examples/ci/suite.yaml' }}
          time-limit: ${{ github.event_name == 'schedule' && '120m' || '15m' }}
          shard: ${{ matrix.shard }}/${{ strategy.job-total }}
      - name: Upload findings to code scanning
        if: ${{ !cancelled() && hashFiles(steps.duress.outputs.sarif) != '' }}
        uses: github/codeql-action/upload-sarif@v4
        with:
          sarif_file: ${{ steps.duress.outputs.sarif }}
          # An upload closes the alerts of its category that it lacks, so each suite and shard has its own.
          category: duress-${{ github.event_name == 'schedule' && 'nightly' || 'suite' }}-${{ matrix.shard }}
      - name: Upload reports and repros
        if: always()
        uses: actions/upload-artifact@v7
        with:
          name: duress-${{ matrix.shard }}
          # These files are masked. The histories and logs next to them may hold secrets; see `duress explain secrets`.
          path: |
            duress-runs/*/2*/report.html
            duress-runs/*/2*/*.repro.yaml
            duress-runs/*/2*/scenario.yaml
            duress-runs/*/2*/project.json
            duress-runs/*/2*/results.json
            duress-runs/*/2*/hunt.json
            duress-runs/*/2*/suite.json
            ${{ steps.duress.outputs.junit }}
          retention-days: 14
      - name: Upload failing seeds
        if: always()
        uses: actions/upload-artifact@v7
        with: {name: "duress-seeds-${{ matrix.shard }}", path: duress-seeds, if-no-files-found: ignore}
