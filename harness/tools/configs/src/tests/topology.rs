//! Members, hosts, and deployments of several files.

use std::path::Path;

use crate::Guarantee::Failover;
use crate::Product::{Etcd, Patroni, PostgreSql, Redis, Sentinel, ZooKeeper};
use crate::Status::{self, Provided, Undetermined, Violated};
use crate::{Analysis, Product, analyze};

fn join(files: &[(Product, String)]) -> Analysis {
    let one = |(index, (product, text)): (usize, &(Product, String))| {
        analyze(*product, Path::new(&format!("/nonexistent/{index}")), text.as_bytes()).unwrap()
    };
    Analysis::join(files.iter().enumerate().map(one).collect()).unwrap()
}

/// Checks the status of failover, and that a message contains `expected`. No finding may show a secret.
#[track_caller]
fn check(files: &[(Product, String)], status: Status, expected: &str) -> Analysis {
    let analysis = join(files);
    let findings = format!("{:#?}", analysis.findings);
    assert_eq!(analysis.status(Failover), status, "{findings}");
    assert!(findings.contains(expected) && !findings.contains("s3cret"), "{findings}");
    analysis
}

fn zookeeper(hosts: &str) -> (Product, String) {
    let lines = hosts.split(' ').zip(1..).map(|(host, id)| format!("server.{id}={host}:280{id}:380{id}\n"));
    (
        ZooKeeper,
        format!("autopurge.purgeInterval=1\ndataDir=/data\ninitLimit=5\nsyncLimit=2\n{}", lines.collect::<String>()),
    )
}

#[test]
fn members_on_one_host_fail_together() {
    for (hosts, status, expected) in [
        ("a b c", Provided, "[]"),
        ("0.0.0.0 b c", Provided, "[]"),
        ("a a b b c", Provided, "[]"),
        ("a A. c", Violated, "2 of the 3 members"),
        ("localhost 127.0.0.2 [::1]", Violated, "3 of the 3 members"),
        ("[fd00::1] [fd00:0::1] c", Violated, "2 of the 3 members"),
        ("a a b c", Provided, "leaves 2, and the cluster needs 3"),
    ] {
        check(&[zookeeper(hosts)], status, expected);
    }
    let etcd = "ETCD_INITIAL_CLUSTER=a=http://h:1,b=http://h:2,c=http://c:1".into();
    check(&[(Etcd, etcd)], Violated, "on the host `h`");
}

#[test]
fn the_files_of_a_cluster_must_agree() {
    let joined = check(&["0.0.0.0 b c", "a 0.0.0.0 c", "a b 0.0.0.0"].map(zookeeper), Provided, "[]");
    assert_eq!((joined.nodes.len(), joined.members[0].host.as_deref()), (3, Some("a")));
    check(&["a b c", "a b d"].map(zookeeper), Undetermined, "different members");
    let etcd = |name: &str, extra: &str| {
        let cluster = "auto-compaction-retention: 1h\nlisten-peer-urls: http://0.0.0.0:1\ninitial-cluster: a=http://a:1,b=http://b:1,c=http://c:1";
        (Etcd, format!("name: {name}\ninitial-advertise-peer-urls: http://{name}:1\n{cluster}\n{extra}"))
    };
    check(&[etcd("a", ""), etcd("b", "")], Provided, "[]");
    let later = etcd("c", "initial-cluster-state: existing");
    check(&[etcd("a", "initial-cluster: a=http://a:1"), later.clone()], Provided, "[]");
    check(
        &[etcd("a", "initial-cluster: a=http://a:1,x=http://x:1,y=http://y:1"), later],
        Undetermined,
        "lists members",
    );
    check(&[etcd("a", ""), etcd("a", "")], Undetermined, "the same name");
    check(&[etcd("a", ""), etcd("b", "initial-cluster-token: s3cret")], Undetermined, "differs between");
    check(&[etcd("a", ""), etcd("b", "force-new-cluster: true")], Violated, "one-member cluster");
}

#[test]
fn standbys_are_assumed_to_be_elsewhere_until_the_files_name_their_hosts() {
    let patroni = |name: &str, host: &str| {
        let dcs = "bootstrap: {dcs: {synchronous_mode: true, synchronous_mode_strict: true}}";
        (Patroni, format!("scope: s\nname: {name}\n{dcs}\npostgresql: {{connect_address: '{host}'}}"))
    };
    assert!(check(&[patroni("a", "a:1")], Provided, "").assumption.is_some());
    assert!(check(&[patroni("a", "a:1"), patroni("b", "b:1")], Provided, "").assumption.is_none());
    check(&[patroni("a", "a:1"), patroni("b", "a:2"), patroni("c", "c:1")], Violated, "fail together");
    let bare = |extra: &str| (Patroni, format!("scope: s\nname: z\n{extra}"));
    check(&[patroni("a", "a:1"), bare("")], Provided, "");
    check(&[patroni("a", "a:1"), bare("postgresql: {parameters: {synchronous_commit: local}}")], Violated, "local");
    let postgresql = |host| (PostgreSql, format!("synchronous_standby_names = '*'\nlisten_addresses = '{host}'"));
    assert!(check(&["*", "*"].map(postgresql), Provided, "").assumption.is_some());
    check(&["localhost, db", "db"].map(postgresql), Violated, "on the host `db`");
}

#[test]
fn replicas_and_sentinels_need_logins_commands_and_a_quorum() {
    let peers = "sentinel known-sentinel m 10.0.0.2 1 a\nsentinel known-sentinel m 10.0.0.3 1 b";
    let login = "requirepass s3cret\nmasterauth s3cret";
    let auth = "sentinel auth-pass m s3cret";
    let acl = "user default off\nuser r on >s3cret +psync +replconf +ping\nmasteruser r\nmasterauth s3cret";
    for (server, quorum, sentinel, expected) in [
        (login, 2, auth, ""),
        ("requirepass s3cret", 2, auth, "masterauth"),
        ("requirepass s3cret\nprimaryauth s3cret2", 2, auth, "another password"),
        ("masterauth s3cret", 2, "", "has no password"),
        (login, 2, "", "Sentinel cannot fail over"),
        (acl, 2, "sentinel auth-user m r\nsentinel auth-pass m s3cret", "does not allow CLIENT"),
        ("rename-command CONFIG \"\"", 2, "", "needs CONFIG"),
        ("rename-command config s3cret", 2, "", "needs CONFIG"),
        ("rename-command config s3cret", 2, "sentinel rename-command m CONFIG s3cret", ""),
        ("rename-command FLUSHALL \"\"", 2, peers, ""),
        ("", 3, peers, "needs 3 Sentinels, and there are 3"),
        ("", 2, &peers.replace(".3 1", ".2 2"), "fail together"),
    ] {
        let server = (Redis, format!("min-replicas-to-write 1\n{server}"));
        let sentinel = (Sentinel, format!("sentinel monitor m 10.0.0.1 1 {quorum}\n{sentinel}"));
        let analysis = check(&[sentinel, server], Violated, expected);
        let impacts = [crate::Impact::Warning, crate::outages::OUTAGE];
        let warnings = analysis.findings.iter().filter(|finding| impacts.contains(&finding.impact));
        assert_eq!(warnings.count(), usize::from(!expected.is_empty()), "{:#?}", analysis.findings);
    }
    let sentinel = (Sentinel, "sentinel monitor m 10.0.0.1 1 2".to_owned());
    assert!(join(std::slice::from_ref(&sentinel)).members.is_empty());
    assert_eq!(check(&[sentinel.clone(), sentinel], Violated, "there are 2").members.len(), 2);
}

#[test]
fn a_redis_on_loopback_is_out_of_its_replicas_reach() {
    check(&[(Redis, "bind 127.0.0.1".into()), (Redis, "replicaof 10.0.0.1 6379".into())], Violated, "only on loopback");
}
