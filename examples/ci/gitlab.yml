# GitLab CI: include this file in .gitlab-ci.yml, and set the paths of your two suites.
# Simulations run anywhere. Real processes need a runner that allows user namespaces; check with `duress doctor`.
duress:
  # Only the fallback to a source build needs Rust. Any image with curl can run a release.
  image: rust:1.95
  parallel: 2
  timeout: 3h
  variables:
    DURESS_REPOSITORY: https://github.com/OWNER/duress
    DURESS_VERSION: 0.2.0
    DURESS_SUITE: examples/ci/suite.yaml
    DURESS_TIME_LIMIT: 15m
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
    - >-
      duress suite "$DURESS_SUITE" --time-limit "$DURESS_TIME_LIMIT"
      --shard "${CI_NODE_INDEX:-1}/${CI_NODE_TOTAL:-1}" --junit junit.xml
  artifacts:
    when: always
    expire_in: 2 weeks
    paths: [duress-runs, duress-seeds, junit.xml]
    reports: {junit: junit.xml}
  rules:
    # This rule comes first, because a scheduled pipeline also runs on the default branch.
    - if: $CI_PIPELINE_SOURCE == "schedule"
      variables: {DURESS_SUITE: examples/ci/nightly.yaml, DURESS_TIME_LIMIT: 120m}
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
