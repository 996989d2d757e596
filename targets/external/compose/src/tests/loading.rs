//! Variables, anchors, `extends`, `include`, override files and profiles.

use duress_adapter::NodeLauncher;
use duress_adapter::ProgramAdapter;

use super::*;
use crate::model::Source;
use crate::target::Compose;

#[test]
fn variables_come_from_the_shell_then_dotenv_and_env_files_yield_to_environment() {
    let file = "services:
  db:
    image: db:${TAG:-latest}
    scale: ${COUNT}
    ports: [80]
    env_file: [a.env, {path: b.env}, {path: absent.env, required: false}]
    environment: [OWN=own, SHELL_WINS, DOTENV, UNSET, 'PRICE=5$$ $MISSING', PROJECT=$COMPOSE_PROJECT_NAME]";
    let fixture = Fixture::new(&[
        ("My.App/compose.yaml", file),
        ("My.App/.env", "TAG=7\nCOUNT=2\nSHELL_WINS=dotenv\nDOTENV=d\n"),
        ("My.App/a.env", "OWN=file\nFIRST=a\nLAST=a\n"),
        ("My.App/b.env", "LAST=b-$FIRST-$TAG\n"),
        ("other.env", "COUNT=3\n"),
    ])
    .variable("SHELL_WINS", "shell");
    let db = &fixture.services()[0];
    assert_eq!((&*db.image, db.replicas), ("db:7", 2));
    let expected =
        ["DOTENV=d", "FIRST=a", "LAST=b-a-7", "OWN=own", "PRICE=5$ ", "PROJECT=myapp", "SHELL_WINS=shell", "UNSET"];
    assert_eq!(environment(db), expected);
    assert_eq!(
        Compose.warnings(&fixture.resolved().unwrap()),
        ["variables that are not set and read as empty: MISSING"]
    );
    let db = &fixture.option("env_files", &["other.env"]).services()[0];
    assert_eq!((&*db.image, db.replicas), ("db:latest", 3));
}

#[test]
fn merge_keys_chain_and_the_earlier_map_wins() {
    let file = "\u{feff}x-a: &a {image: a, user: a, working_dir: /a}\r
x-b: &b {<<: *a, user: b}\r
x-c: &c {user: c, hostname: c}\r
services:\r
  db: {<<: [*b, *c], working_dir: /own}\r\n";
    let db = &Fixture::from_text(file).services()[0];
    let user = db.process.user.as_deref();
    let directory = db.process.working_dir.as_deref();
    assert_eq!(
        (&*db.image, user, directory, db.network.hostname.as_deref()),
        ("a", Some("b"), Some("/own"), Some("c"))
    );
}

#[test]
fn paths_start_at_the_file_that_has_them() {
    let fixture = Fixture::new(&[
        (
            "app/compose.yaml",
            "include: [../part/compose.yaml]\nservices: {a: {extends: {file: base/b.yaml, service: b}}}",
        ),
        ("app/base/b.yaml", "services: {b: {build: {target: t}, env_file: b.env, volumes: ['./b:/b', '~/h:/h']}}"),
        ("app/base/b.env", "B=1"),
        ("part/compose.yaml", "services: {p: {image: 'p:$TAG', volumes: ['../p:/p']}}"),
        ("part/.env", "TAG=2"),
    ])
    .variable("HOME", "/home/me");
    let [a, p] = &fixture.services()[..] else { panic!("expected two services") };
    let root = fixture.directory.path();
    let bind = |path: &str| Source::Bind { path: root.join(path), create: true };
    assert_eq!([&a.mounts[0].source, &a.mounts[1].source], [&bind("app/base/b"), &bind("/home/me/h")]);
    assert_eq!(a.build.as_ref().unwrap().arguments(), ["--target", "t", root.join("app/base").to_str().unwrap()]);
    assert_eq!((&*a.image, environment(a)), ("duress-app-a", vec!["B=1".into()]));
    assert_eq!((&*p.image, &p.mounts[0].source), ("p:2", &bind("p")));
}

#[test]
fn overrides_and_extends_merge_by_the_rules_of_each_key() {
    let base = "services:
  base: {image: x, profiles: [never], command: a b, environment: [A=1, B=1], ports: [1], volumes: [/v, 'one:/w']}
  db:
    extends: base
    profiles: !reset []
    environment: {B: 2}
    expose: [5]
    privileged: true
    pid: host
volumes: {one: , two: }";
    let over = "services:
  db: {command: [c], environment: [C=3], ports: [1, 2], expose: !override [6], volumes: ['two:/w'], pid: !reset null}";
    let fixture = Fixture::new(&[("compose.yaml", base), ("over.yaml", over)]).option("overrides", &["over.yaml"]);
    let [db] = &fixture.services()[..] else { panic!("expected one service") };
    assert_eq!(db.process.command, Some(vec!["c".into()]));
    assert_eq!(environment(db), ["A=1", "B=2", "C=3"]);
    assert_eq!((db.network.published.len(), Vec::from_iter(db.network.ports())), (2, vec![1, 2, 6]));
    let volume = |name: Option<&str>| Source::Volume { name: name.map(Into::into), subpath: "".into(), copy: true };
    assert_eq!(
        db.mounts.iter().map(|mount| mount.source.clone()).collect::<Vec<_>>(),
        [volume(None), volume(Some("two"))]
    );
}

#[test]
fn only_services_of_active_profiles_run() {
    let file = "services:
  db: {image: x, depends_on: {wipe: {condition: service_started, required: false}}}
  wipe: {image: x, profiles: [maintenance]}
  web: {image: x, profiles: [front], depends_on: [cache]}
  cache: {image: x, profiles: [front]}
  debug: {image: x, profiles: [debug], pid: host, env_file: absent.env}";
    assert_eq!(Fixture::from_text(file).names(), ["db"]);
    assert!(Fixture::from_text(file).services()[0].depends_on.is_empty());
    assert_eq!(Fixture::from_text(file).option("profiles", &["maintenance"]).names(), ["db", "wipe"]);
    assert_eq!(
        Fixture::from_text(file).variable("COMPOSE_PROFILES", "front,maintenance").names(),
        ["db", "wipe", "web", "cache"]
    );
    assert_eq!(Fixture::from_text(file).option("client_services", &["web"]).names(), ["db", "web", "cache"]);
    assert!(
        Fixture::from_text(file).option("profiles", &["frnt"]).error().ends_with("no service has the profile `frnt`")
    );
    assert!(Fixture::from_text(file).option("profiles", &["*"]).error().contains("cannot read app/absent.env"));
}

#[test]
fn a_stored_project_with_an_unsupported_key_stays_readable_but_does_not_run() {
    let mut fixture = Fixture::from_text("");
    fixture.options.set("file", Value::Text("services: {db: {image: x, ports: [1], ipc: host}}\n".into())).unwrap();
    let options = fixture.resolved().unwrap();
    assert_eq!(ComposeLayout::from_options(&options).unwrap().nodes.len(), 1);
    assert!(Compose.containers(&options).unwrap_err().to_string().contains("services.db.ipc"));
}

/// The expected services are those that `docker compose config --services` prints.
#[test]
fn a_directory_stands_for_the_files_that_compose_finds() {
    let files = [
        ("app/compose.yaml", "services: {main: {image: x}}"),
        ("app/docker-compose.yml", "services: {older: {image: x}}"),
        ("app/docker-compose.override.yml", "services: {extra: {image: x}}"),
        ("app/tests/empty", ""),
        ("listed/.env", "COMPOSE_FILE=deploy/a.yaml\nA=top"),
        ("listed/deploy/.env", "A=sub\nB=sub"),
        ("listed/deploy/a.yaml", "services: {a: {image: $A$B}}"),
    ];
    let at = |path: &str| {
        let mut fixture = Fixture::new(&files);
        fixture.options.set("file", duress_core::plugin::Value::Text(path.into())).unwrap();
        fixture
    };
    assert_eq!(at("app").names(), ["main", "extra"]);
    assert_eq!(at("app/tests").names(), ["main", "extra"]);
    assert_eq!(at("app").variable("COMPOSE_FILE", "docker-compose.yml").names(), ["older"]);
    assert_eq!(at("listed").services()[0].image, "topsub");
    assert_eq!(at("app").layout().project.report.warnings(), [""; 0]);
    assert!(at("app/compose.yaml").layout().project.report.warnings()[0].ends_with(": docker-compose.override.yml"));
}

#[test]
fn files_of_variables_need_not_be_utf_8() {
    let fixture = Fixture::from_text("services: {a: {image: $IMAGE, env_file: .env}}");
    std::fs::write(fixture.directory.path().join("app/.env"), b"# caf\xe9\nIMAGE=redis\n").unwrap();
    assert_eq!(fixture.services()[0].image, "redis");
}
