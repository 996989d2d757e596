//! Invalid, unsupported and hostile files get an error with their location.

use super::*;

#[test]
fn a_bad_key_of_a_service_is_refused_with_its_line() {
    for (line, expected) in [
        ("enviroment: {}", "enviroment: unknown key; did you mean `environment`?"),
        ("network_mode: host", "network_mode: not supported"),
        ("pid: host", "pid: not supported"),
        ("devices: [/dev/kvm]", "devices: not supported"),
        ("platform: linux/s390x", "platform: not supported"),
        ("security_opt: ['seccomp:p.json']", "security_opt: not supported"),
        ("sysctls: [vm.swappiness=1]", "sysctls.vm.swappiness: not supported"),
        ("cap_drop: [NOTHING]", "cap_drop: expected a capability"),
        ("command: a 'b", "command: the closing ' is missing"),
        ("command: ${NO:?set it}", "command: the required variable NO is not set: set it"),
        ("ports: [many]", "ports: expected a port"),
        ("ports: ['1-2:5-9']", "ports: expected a port"),
        ("ports: [{target: 1, publish: 1}]", "ports.publish: unknown key"),
        ("scale: -1", "scale: expected a number"),
        ("restart: sometimes", "restart: expected no, always"),
        ("mem_limit: 5x", "mem_limit: expected a size"),
        ("stop_signal: SIGNOPE", "stop_signal: expected a signal"),
        ("stop_grace_period: 10", "stop_grace_period: expected a duration"),
        ("hostname: a b", "hostname: `a b` is not a valid host name"),
        ("healthcheck: {test: [curl, x]}", "healthcheck.test: must be NONE"),
        ("healthcheck: {tests: x}", "healthcheck.tests: unknown key"),
        ("deploy: {resources: {limits: {mem: 1}}}", "deploy.resources.limits.mem: unknown key"),
        ("deploy: {replica: 2}", "deploy.replica: unknown key"),
        ("build: {context: ., ssh: [default]}", "build.ssh: not supported"),
        ("depends_on: {b: {condition: ready}}", "depends_on.b.condition: `ready` is not supported"),
        ("networks: [back]", "networks.back: the network is not defined"),
        ("networks: {default: {alias: [b]}}", "networks.default.alias: unknown key"),
        ("networks: {default: {ipv4_address: 10.86.0.1}}", "networks.default.ipv4_address: not supported"),
        ("volumes: ['data:/d']", "volumes: `data` is not defined"),
        ("volumes: ['./a:b']", "volumes: the target `b` must be an absolute path"),
        ("volumes: ['./a:/b:fast']", "volumes: unknown volume option `fast`"),
        ("volumes: ['/var/run/docker.sock:/s']", "volumes: not supported"),
        ("volumes: [{type: npipe, target: /p}]", "volumes.type: `npipe` is not supported"),
        ("secrets: [key]", "secrets: `key` is not defined"),
        ("env_file: absent.env", "env_file: cannot read app/absent.env"),
        ("extends: nobody", "extends: there is no service `nobody`"),
        ("extends: a", "extends: the service `a` extends itself"),
        ("user: [me]", "user: expected a string"),
    ] {
        let error = Fixture::from_text(&format!("services:\n  a:\n    image: x\n    {line}\n")).error();
        assert!(error.starts_with(&format!("app/compose.yaml:4: services.a.{expected}")), "{line}: {error}");
    }
}

#[test]
fn a_bad_project_is_refused_with_its_line() {
    let a = "services:\n  a: {image: x, ports: [1]";
    for (text, expected) in [
        ("a: [".into(), "2: invalid YAML"),
        ("version: '3'".into(), "1: the file has no active `services`"),
        ("services:\n  a: {command: x}".into(), "2: services.a: needs `image` or `build`"),
        ("services:\n  a: 3".into(), "2: services.a: expected a map"),
        ("services:\n  a: {image: --privileged}".into(), "2: services.a.image: expected an image name"),
        ("x-a: &a\n  pid: host\nservices:\n  a: {<<: *a, image: x}".into(), "2: services.a.pid: not supported"),
        (format!("{a}, image: y}}"), "2: invalid YAML: duplicate key `image`, first defined on line 2"),
        ("services:\n  a:\n    image:\u{a0}x\n    user: me".into(), "3: invalid YAML: found a non-breaking space"),
        ("services:\n  a:\n    image:\u{a0}x".into(), "2: services.a: expected a map; found a non-breaking space"),
        ("services:\n  a: !drop {}".into(), "2: invalid YAML: unknown tag `!drop`"),
        (format!("{a}}}\nvolume: {{}}"), "3: volume: unknown key; did you mean `volumes`?"),
        (format!("{a}, depends_on: [b]}}"), "2: services.a: depends on `b`, which is undefined"),
        (
            format!("{a}, links: [b]}}\n  b: {{image: x, depends_on: [a]}}"),
            "2: services.a: dependency cycle among a, b",
        ),
        (format!("{a}, scale: 2, container_name: c}}"), "2: services.a: replicas cannot share"),
        (format!("{a}, volumes: [/v], tmpfs: /v/}}"), "2: services.a: /v is mounted twice"),
        (format!("{a}, secrets: [v]}}\nsecrets:\n  v: {{external: true}}"), "4: secrets.v.external: not supported"),
        (format!("{a}, secrets: [s]}}\nsecrets:\n  s: {{environment: S}}"), "4: secrets.s.environment: the variable S"),
        (format!("{a}}}\nnetworks:\n  n: {{drivers: x}}"), "4: networks.n.drivers: unknown key"),
        (format!("{a}}}\ninclude: [absent.yaml]"), "3: include: cannot read app/absent.yaml"),
    ] {
        let error = Fixture::from_text(&text).error();
        assert!(error.starts_with(&format!("app/compose.yaml:{expected}")), "{text}: {error}");
    }
    let several = Fixture::from_text("services:\n  a: {image: x, pid: host}\n  b: {image: x, ipc: host}").error();
    assert_eq!(several.lines().count(), 2, "{several}");
    let conflict =
        [("a.yaml", "include: [b.yaml]\nservices: {s: {image: x}}"), ("b.yaml", "services: {s: {image: y}}")];
    assert_eq!(Fixture::new(&conflict).error(), "b.yaml:1: services.s: conflicts with the one at a.yaml:2");
}

#[test]
fn hostile_files_hit_a_limit() {
    let laughs: String = (1..30).map(|n| format!("x-{n}: &a{n} [{}]\n", format!("*a{}, ", n - 1).repeat(9))).collect();
    for (text, expected) in [
        (format!("services: {}{}", "[".repeat(200_000), "]".repeat(200_000)), "nested deeper than 64 levels"),
        (format!("services:\n  {}x", "- ".repeat(1_000)), "nested deeper than 64 levels"),
        (format!("x-a: &a {}\nservices: [{}]", "x".repeat(100_000), "*a,".repeat(1_000)), "aliases expanded"),
        (format!("x-0: &a0 x\n{laughs}"), "invalid YAML"),
        ("services: &a {a: *a}".into(), "refers to a value that contains it"),
        ("#".repeat(2 << 20), "larger than 1 MiB"),
        ("services: {a: {image: x, ports: [1], scale: 65535}}".into(), "at most 32"),
    ] {
        let error = Fixture::from_text(&text).error();
        assert!(error.contains(expected) && error.len() < 500, "{expected}: {error}");
    }
    let cycle = [("a.yaml", "include: [b.yaml]"), ("b.yaml", "include: [./a.yaml]")];
    assert!(Fixture::new(&cycle).error().ends_with("b.yaml includes itself"));
    let extends = |file: &str| format!("services: {{s: {{extends: {{file: {file}, service: s}}}}}}");
    let error = Fixture::new(&[("a.yaml", &extends("b.yaml")), ("b.yaml", &extends("a.yaml"))]).error();
    assert!(error.ends_with("the service `s` extends itself"), "{error}");
    // Without a limit on reads, this would load 2^25 files.
    let doubling: Vec<_> =
        (0..25).map(|n| (format!("{n}.yaml"), format!("include: [{0}.yaml, {0}.yaml]", n + 1))).collect();
    let files: Vec<_> =
        doubling.iter().map(|(name, text)| (&**name, &**text)).chain([("25.yaml", "name: a")]).collect();
    assert!(Fixture::new(&files).error().ends_with("more than 500 files"));
}
