//! The nodes of a project: their order, ports, lifetimes, names and storage.

use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use duress_adapter::ProgramAdapter;
use duress_adapter::{ClientLauncher, NodeLauncher};
use duress_core::plugin::admin::Prerequisite;
use duress_core::plugin::admin::StartCondition::{Healthy, Ready, Started};
use nix::sys::signal::Signal;

use super::*;
use crate::container::{Backing, Routes, SHARED};
use crate::layout::Lifetime;
use crate::model::Source;
use crate::target::Compose;
use crate::{names, storage};

#[test]
fn serving_nodes_come_first_and_each_has_its_own_port() {
    let file = "services:
  lb-1: {image: lb}
  a: {image: kv, expose: [81]}
  lb-2: {image: lb}
  b: {image: kv, deploy: {replicas: 2}, ports: ['53:53/udp', '127.0.0.1:1-2:80-81']}
  c: {image: kv, ports: [{target: 7002, published: 7002}]}";
    let nodes = |fixture: Fixture| {
        let layout = fixture.layout();
        let node = |(at, node): (usize, &crate::layout::Node)| {
            format!("{}={}:{}", node.name, layout.service(at).name, node.port.unwrap_or(0))
        };
        layout.nodes.iter().enumerate().map(node).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(
        nodes(Fixture::from_text(file)),
        "lb1=lb-1:0 lb2=lb-2:0 servicea1=a:81 serviceb1=b:80 serviceb2=b:80 servicec1=c:7002"
    );
    assert_eq!(
        nodes(Fixture::from_text(file).with_client()),
        "n1=b:80 n2=b:80 n3=c:7002 lb1=lb-1:0 lb2=lb-2:0 servicea1=a:0"
    );
    let selected = Fixture::from_text(file).with_client().option("client_services", &["a", "b"]);
    assert_eq!(nodes(selected), "n1=a:81 n2=b:81 n3=b:81 lb1=lb-1:0 lb2=lb-2:0 servicec1=c:0");
    assert_eq!(Fixture::from_text(file).option("client_services", &["d"]).error(), "there is no service \"d\"");
    assert!(
        Fixture::from_text("services: {a: {image: x}}")
            .with_client()
            .error()
            .starts_with("no running service publishes a port")
    );
}

#[test]
fn clients_use_the_port_of_each_service() {
    let options = Fixture::from_text("services: {a: {image: x, ports: [7001]}, b: {image: x, ports: [7002]}}")
        .with_client()
        .resolved()
        .unwrap();
    let nodes = [("n1".into(), Ipv4Addr::LOCALHOST), ("n2".into(), Ipv4Addr::LOCALHOST)];
    let host = Compose
        .clients(&options, &duress_adapter::HostAddresses { nodes: &nodes, clients: &[] }, nodes.len(), &[])
        .unwrap();
    assert_eq!(host["clients"]["protocol"]["Redis"]["node_ports"], serde_json::json!([7001, 7002]));
}

#[test]
fn distinguishes_jobs_from_servers() {
    let fixture = Fixture::from_text(
        "services:
  db: {image: x, ports: [1], depends_on: {certs: {condition: service_completed_successfully}}}
  certs: {image: x, ports: [1]}
  seed: {image: x, restart: always, depends_on: {db: {condition: service_healthy}}}
  init: {image: x, restart: 'no', links: [db]}
  proxy: {image: x, expose: [2]}
  worker: {image: x, restart: unless-stopped}",
    );
    let layout = fixture.with_client().option("jobs", &["seed"]).layout();
    let lifetimes: Vec<_> = layout.nodes.iter().map(|node| node.lifetime).collect();
    use Lifetime::{Job, Server, Unknown};
    assert_eq!(lifetimes, [Server, Job, Job, Unknown, Server, Server]);
    for (node, other, condition) in [(0, 1, Ready), (2, 0, Healthy), (3, 0, Started(Duration::from_secs(5)))] {
        assert_eq!(layout.prerequisites(Default::default(), node), [Prerequisite::new(other, condition)]);
    }
    assert_eq!([0, 1].map(|node| layout.health_required(node)), [true, false]);
}

#[test]
fn process_keys_and_limits_are_read() {
    let fixture = Fixture::from_text(
        "services:
  a:
    image: x
    ports: [1]
    healthcheck: {test: pg_isready, timeout: 1m0.5s, interval: 5s}
    stop_signal: int
    stop_grace_period: 2s
    cap_drop: [chown, CAP_KILL]
    cap_add: [KILL]
    ulimits: {nofile: {soft: 10, hard: 20}, memlock: -1}
    deploy: {resources: {limits: {cpus: '0.5', memory: 1.5G}}}
    labels: {a: b}
    privileged: true
  b: {image: x, healthcheck: {test: [CMD, 'false'], disable: true}}
  c: {image: x, healthcheck: {test: [NONE]}, command: a && b}",
    );
    let [a, b, c] = &fixture.services()[..] else { panic!("expected three services") };
    assert_eq!(a.healthcheck.test, Some(["/bin/sh", "-c", "pg_isready"].map(String::from).into()));
    assert_eq!(a.healthcheck.timeout, Duration::from_millis(60_500));
    assert_eq!([&b.healthcheck.test, &c.healthcheck.test], [&Some(Vec::new()); 2]);
    assert_eq!((a.stop_signal, a.stop_grace_period), (Some(Signal::SIGINT), Some(Duration::from_secs(2))));
    assert_eq!(a.process.dropped_capabilities, [0]);
    let options = fixture.resolved().unwrap();
    assert_eq!(
        Compose.containers(&options).unwrap()[0].limit_flags(),
        ["--cpus=0.5", "--memory=1610612736", "--ulimit=memlock=-1:-1", "--ulimit=nofile=10:20"]
    );
    assert_eq!(
        Compose.warnings(&options),
        [
            "`privileged` grants no access to the host's devices or kernel settings: a",
            "no shell runs the command, so it ends at the unquoted `&`: c",
            "Compose keys without effect in a test: labels",
        ]
    );
}

#[test]
fn names_resolve_to_static_addresses() {
    let layout = Fixture::from_text(
        "services:
  db:
    image: x
    ports: [1]
    hostname: h
    domainname: lan
    networks: {net: {aliases: [pg], ipv4_address: 172.28.0.11}}
  n1: {image: x, container_name: c, links: ['db:linked'], extra_hosts: ['extra=127.0.0.9'], networks: [net]}
networks: {net: {name: back}}",
    )
    .layout();
    let hosts = [("n1".into(), Ipv4Addr::new(10, 86, 0, 1)), ("servicen1".into(), Ipv4Addr::new(10, 86, 0, 2))];
    let advertised = names::advertised(&layout, &hosts);
    assert_eq!(
        names::hosts_file(&layout, &advertised, 1),
        "127.0.0.1 localhost\n127.0.0.9 extra\n10.86.0.2 servicen1\n"
    );
    let records = names::zone(&layout, &advertised, 1).unwrap().records;
    assert_eq!(
        Vec::from_iter(records.iter().map(|record| format!("{} {}", record.address, record.names.join(" ")))),
        [
            "172.28.0.11 h.lan h db app-db-1 app_db_1 pg h.back db.back app-db-1.back app_db_1.back pg.back linked",
            "10.86.0.2 servicen1 n1 c app_n1_1 n1.back c.back app_n1_1.back",
        ]
    );
    assert!(names::client_hosts(&layout, &hosts).starts_with("172.28.0.11 h.lan h db "));
    let fixed = Ipv4Addr::new(172, 28, 0, 11);
    assert_eq!(names::routes(&layout, &hosts, Some(0)), Routes { own: vec![fixed], via: Vec::new() });
    assert_eq!(names::routes(&layout, &hosts, None), Routes { own: Vec::new(), via: vec![(fixed, hosts[0].1)] });
}

#[test]
fn storage_is_on_the_disk_unless_it_is_shared_or_read_only() {
    let file = "services:
  a:
    image: x
    ports: [1]
    volumes: [/anonymous, 'own:/own', 'both:/both', './new:/new', './conf:/conf:ro', './f:/f', './certs/a:/certs:ro']
    secrets: [key]
  b: {image: x, volumes: ['both:/both', './conf:/conf:ro', './f:/f', './certs:/out', /given]}
  c: {image: x, volumes_from: ['d:ro']}
  d: {image: x, volumes: [/given]}
volumes: {own: , both: }
secrets: {key: {environment: KEY}}";
    let fixture = Fixture::new(&[("compose.yaml", file), ("conf/x", "x"), ("f", "f")]).variable("KEY", "k");
    let layout = fixture.layout();
    let disk = fixture.directory.path().join("run/data");
    let homes = |node| -> Vec<&str> {
        let home = |backing| match backing {
            Backing::Directory { path, .. } if path.starts_with(SHARED) => "shared",
            Backing::Directory { path, .. } if path.starts_with(&disk) => "disk",
            Backing::Host { writer: Some(_), .. } => "disk",
            Backing::Host { .. } => "common",
            _ => "text",
        };
        storage::prepare(&layout, node, &[], &disk).unwrap().into_iter().map(|mount| home(mount.backing)).collect()
    };
    assert_eq!(homes(0), ["disk", "disk", "shared", "disk", "common", "common", "common", "text"]);
    assert_eq!([homes(2), homes(3)], [["shared"]; 2]);
    assert_eq!(layout.service(0).mounts[7].target, Path::new("/run/secrets/key"));
    assert!(!fixture.directory.path().join("new").exists());
    let certs = fixture.directory.path().join("certs");
    let warning =
        format!("disk faults do not apply to storage that several containers share: both, d+0, {}", certs.display());
    assert_eq!(storage::warnings(&layout), [warning]);

    let missing =
        Fixture::from_text("services: {a: {image: x, ports: [1], volumes: [{type: bind, source: no, target: /a}]}}");
    assert!(
        Compose
            .containers(&missing.resolved().unwrap())
            .unwrap_err()
            .to_string()
            .starts_with("services.a: cannot mount")
    );
}

#[test]
fn external_volumes_are_ordinary_ones_with_a_warning() {
    let fixture = Fixture::from_text(
        "services: {a: {image: x, ports: [1], volumes: ['new:/new', 'old:/old', 'own:/own']}}
volumes: {new: {external: true, name: store}, old: {external: {name: archive}}, own: {external: false}}",
    );
    let volume = |name: &str| Source::Volume { name: Some(name.into()), subpath: "".into(), copy: true };
    let sources: Vec<_> = fixture.services().remove(0).mounts.into_iter().map(|mount| mount.source).collect();
    assert_eq!(sources, ["store", "archive", "own"].map(volume));
    assert_eq!(
        Compose.warnings(&fixture.resolved().unwrap()),
        ["external volumes that start empty, without the engine's data: archive, store"]
    );
}

#[test]
fn a_service_that_redirects_its_assertions_gets_a_warning() {
    let fixture = Fixture::from_text(
        "services:
  a: {image: x, ports: [1], environment: {ANTITHESIS_SDK_LOCAL_OUTPUT: /tmp/sdk.json}}
  b: {image: x, environment: {ANTITHESIS_SDK_LOCAL_OUTPUT: /dev/null}}
  c: {image: x, environment: {OTHER: /tmp/sdk.json}}",
    );
    assert_eq!(
        Compose.warnings(&fixture.resolved().unwrap()),
        ["ANTITHESIS_SDK_LOCAL_OUTPUT is overridden, so assertions are checked only in runs of test templates: a"]
    );
}
