# GitHub Actions: copy this file to .github/workflows/duress.yml, and set the paths of your two suites.
name: duress
on:
  push: {branches: [main]}
  pull_request:
  schedule: [{cron: "17 2 * * *"}]
permissions:
  contents: read
  security-events: write
jobs:
  suite:
    runs-on: ubuntu-24.04
    strategy:
      fail-fast: false
      matrix: {shard: [1, 2]}
    steps:
      - uses: actions/checkout@v4
      # Hunts save their failing seeds only if this directory exists.
      - run: mkdir -p duress-seeds
      - uses: OWNER/duress@v0.2.0
        id: duress
        with:
          # The suite sets the length of each hunt. The time limit is only an upper bound.
          suite: ${{ github.event_name == 'schedule' && 'examples/ci/nightly.yaml' || 'examples/ci/suite.yaml' }}
          time-limit: ${{ github.event_name == 'schedule' && '120m' || '15m' }}
          shard: ${{ matrix.shard }}/${{ strategy.job-total }}
      - name: Upload findings to code scanning
        if: always() && hashFiles(steps.duress.outputs.sarif) != ''
        uses: github/codeql-action/upload-sarif@v3
        with: {sarif_file: "${{ steps.duress.outputs.sarif }}", category: "duress-${{ matrix.shard }}"}
      - name: Upload reports and histories
        if: always()
        uses: actions/upload-artifact@v4
        with: {name: "duress-${{ matrix.shard }}", path: duress-runs, retention-days: 14}
      - name: Upload failing seeds
        if: always()
        uses: actions/upload-artifact@v4
        with: {name: "duress-seeds-${{ matrix.shard }}", path: duress-seeds, if-no-files-found: ignore}
