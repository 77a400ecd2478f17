# Copy this into .gitlab-ci.yml, or include it. docs/results.md explains it.
raftq:
  image: rust:1
  # A runner with `privileged = true`: raftq needs NFQUEUE.
  tags: [privileged]
  variables:
    # The sources of raftq.
    RAFTQ: https://example.org/raftq.git
    # Your own scenario. It names the adapter of your system.
    SCENARIO: tests/raft.yaml
  timeout: 15m
  before_script:
    - apt-get -qq update && apt-get -qq -y install iptables iproute2
    # This builds nothing if the cache has the newest commit.
    - cargo install --locked --git "$RAFTQ" --root .raftq raftq
    - export PATH="$PWD/.raftq/bin:$PATH"
  # Also saved if the experiment fails the job.
  cache: { key: raftq, paths: [.raftq], when: always }
  script:
    - |
      code=0
      raftq run "$SCENARIO" --out raftq-run || code=$?
      if [ "$code" = 2 ]; then
        echo "raftq could not decide; the experiment is repeated with another seed"
        code=0
        raftq run "$SCENARIO" --seed "${CI_JOB_ID:-7}" --out raftq-run-2 || code=$?
      fi
      exit "$code"
  artifacts:
    when: always
    paths: [raftq-run*/report.html, raftq-run*/summary.json]
    reports:
      junit: raftq-run*/junit.xml
