# GitLab CI: include this file in .gitlab-ci.yml, and override its variables there.
# OWNER/duress is a placeholder for your own tagged copy of Duress; see `duress explain ci`.
# Simulated state machines need no privileges. Real processes need a runner that allows user namespaces, and simulated
# programs also need x86-64, ptrace and seccomp. Disk faults in either need /dev/fuse. Check with `duress doctor`.
variables:
  # These are defaults for the whole pipeline, because a job's own variables would override yours.
  DURESS_REPOSITORY: https://github.com/OWNER/duress
  DURESS_VERSION: "0.2.1"
  DURESS_SUITE: examples/ci/suite.yaml
  DURESS_TIME_LIMIT: 15m
  # For scheduled pipelines, such as examples/ci/nightly.yaml. If it is empty, they run DURESS_SUITE.
  DURESS_NIGHTLY_SUITE: ""
  DURESS_NIGHTLY_TIME_LIMIT: 120m

duress:
  # The job builds Duress, unless your copy has a release to download. In that case, any image with curl will do.
  image: rust:1.95
  parallel: 2
  timeout: 3h
  cache:
    key: duress-$DURESS_VERSION
    paths: [.duress/source]
    when: always
  before_script:
    - |
      archive="duress-$DURESS_VERSION-$(uname -m)-linux.tar.gz"
      release="$DURESS_REPOSITORY/releases/download/v$DURESS_VERSION"
      prefix="$PWD/.duress/release"
      fetch() { curl -fsSL --retry 3 --max-time 300 --create-dirs -o "$prefix/$1" "$release/$1"; }
      if fetch "$archive"; then
        if ! (fetch SHA256SUMS && cd "$prefix" && grep " $archive\$" SHA256SUMS | sha256sum -c); then
          echo "Checksum verification failed for $archive"
          exit 1
        fi
        tar -xzf "$prefix/$archive" -C "$prefix" --strip-components=1
      else
        echo "Cannot download $archive; building from source"
        prefix="$PWD/.duress/source/$(uname -m)"
        cargo install --locked --git "$DURESS_REPOSITORY" --tag "v$DURESS_VERSION" duress-cli --root "$prefix"
      fi
      export PATH="$prefix/bin:$PATH"
  script:
    # Hunts save their failing seeds only if this directory exists.
    - mkdir -p duress-seeds
    - |
      suite="$DURESS_SUITE" limit="$DURESS_TIME_LIMIT"
      if [ "$CI_PIPELINE_SOURCE" = schedule ]; then
        suite="${DURESS_NIGHTLY_SUITE:-$suite}" limit="$DURESS_NIGHTLY_TIME_LIMIT"
      fi
    - >-
      duress suite "$suite" --time-limit "$limit"
      --shard "${CI_NODE_INDEX:-1}/${CI_NODE_TOTAL:-1}" --junit junit.xml
  artifacts:
    when: always
    expire_in: 2 weeks
    # These files are masked. The histories and logs next to them may hold secrets; see `duress explain secrets`.
    paths:
      - duress-runs/*/2*/report.html
      - duress-runs/*/2*/*.repro.yaml
      - duress-runs/*/2*/scenario.yaml
      - duress-runs/*/2*/project.json
      - duress-runs/*/2*/results.json
      - duress-runs/*/2*/hunt.json
      - duress-runs/*/2*/suite.json
      - duress-seeds
      - junit.xml
    reports: {junit: junit.xml}
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule"
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
