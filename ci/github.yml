# Copy this to .github/workflows/raftq.yml. docs/results.md explains it.
name: raftq
on: [push, pull_request]

env:
  # The sources of raftq.
  RAFTQ: https://example.org/raftq.git
  # Your own scenario. It names the adapter of your system.
  SCENARIO: tests/raft.yaml

jobs:
  raftq:
    # Not in a container (`container:`): raftq needs root and NFQUEUE.
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - name: Find the newest commit of raftq
        id: raftq
        shell: bash
        run: |
          commit=$(git ls-remote --exit-code "$RAFTQ" HEAD | awk 'NR == 1 { print $1 }')
          echo "commit=$commit" >>"$GITHUB_OUTPUT"
      # So that each commit is built once, and not for every job.
      - uses: actions/cache/restore@v4
        id: cache
        with:
          path: ~/raftq
          key: raftq-${{ runner.arch }}-${{ steps.raftq.outputs.commit }}
      - name: Build raftq
        if: steps.cache.outputs.cache-hit != 'true'
        env:
          COMMIT: ${{ steps.raftq.outputs.commit }}
        run: cargo install --locked --git "$RAFTQ" --rev "$COMMIT" --root ~/raftq raftq
      # Now, because the experiment may fail the job.
      - uses: actions/cache/save@v4
        if: steps.cache.outputs.cache-hit != 'true'
        with:
          path: ~/raftq
          key: ${{ steps.cache.outputs.cache-primary-key }}
      - name: Install raftq
        run: sudo install ~/raftq/bin/* /usr/local/bin
      - name: Run the experiment
        run: |
          code=0
          sudo raftq run "$SCENARIO" --out raftq-run || code=$?
          if [ "$code" = 2 ]; then
            echo "::warning::raftq could not decide; the experiment is repeated with another seed"
            code=0
            sudo raftq run "$SCENARIO" --seed "${GITHUB_RUN_ID:-7}" --out raftq-run-2 || code=$?
          fi
          sudo chown -R "$(id -u)" raftq-run*
          exit "$code"
      - name: Keep the report
        if: always()
        uses: actions/upload-artifact@v4
        with:
          name: raftq
          path: |
            raftq-run*/report.html
            raftq-run*/junit.xml
            raftq-run*/summary.json
