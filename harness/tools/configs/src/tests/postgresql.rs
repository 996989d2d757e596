//! Compares the PostgreSQL parser with `postgres -C`, which prints the effective value of a parameter.

use std::process::Command;

use super::{Files, assert_agreement, installed, value};
use crate::Product;
use crate::catalog::Kind;
use crate::postgresql::PARAMETERS;

/// A parameter, and files that set it or that the server rejects.
const CASES: &[(&str, &[&str])] = &[
    (
        "fsync",
        &[
            "fsync = off    # don't do this in production",
            "fsync=f",
            "fsync of",
            "fsync = o",
            "fsync = ''",
            "fsync = 'N'#x",
            "fsync = 00",
            "fsync = ' off'",
            "FSYNC = OFF\r\n",
            "\u{feff}fsync = off",
            "fsync = \"off\"",
            "fsync: off",
            "fsync = off;",
            "fsync == off",
            "fsync =\noff",
            "fsync = off on",
            "fsync = 'o\\146f'",
            "fsync = maybe\nfsync = off",
            "Fsync = maybe\nfsync = off",
            "fsync = on\nFsync = 0",
            "fsnyc = off",
            "fsync = off\nno_such_parameter = 1",
            "fsync = off\nmy_extension.option = 1",
            "fsync = off\nblock_size = 8192",
            "include 'a/b.conf'\n==> a/b.conf\ninclude = 'c.conf'\n==> a/c.conf\nfsync = off\n==> c.conf\nfsync = on",
            "INCLUDE '$DIR/a'\nfsync = on\n==> a\nfsync = off",
            "include a.conf\n==> a.conf\nfsync = off",
            "include 'missing'",
            "include ''",
            "include 'postgresql.conf'",
            "fsync = off\ninclude_if_exists 'missing'",
            "include_if_exists 'a'\n==> a\nfsync = off",
            "include_dir 'missing'",
            "include_dir 'd'\n==> d/a.conf\nfsync = off\n==> d/B.conf\nfsync = on\n==> d/10.conf\nfsync = on",
            "fsync = off\ninclude_dir 'd'\n==> d/.a.conf\nfsync = on\n==> d/a.conf~\nfsync = on\n==> d/b.conf/c.conf\nfsync = on",
            "fsync = on\n==> postgresql.auto.conf\nfsync = 'off'",
            "data_directory = '$DIR/d'\n==> postgresql.auto.conf\nfsync = on\n==> d/postgresql.auto.conf\nfsync = off",
        ],
    ),
    (
        "synchronous_commit",
        &["synchronous_commit = LOCAL", "synchronous_commit = no", "synchronous_commit = f", "synchronous_commit 1"],
    ),
    (
        "shared_buffers",
        &[
            "shared_buffers = 128MB",
            "shared_buffers = 128mb",
            "shared_buffers = 128 MB",
            "shared_buffers = '128 MB'",
            "shared_buffers = 1.5GB",
            "shared_buffers = '1.5GB'",
            "shared_buffers = 0x100",
            "shared_buffers = 0100",
            "shared_buffers = 099",
            "shared_buffers = +100.5",
            "shared_buffers = '1e3'",
            "shared_buffers = 1e3",
            "shared_buffers = 8kB",
            "shared_buffers = 5s",
        ],
    ),
    ("checkpoint_timeout", &["checkpoint_timeout = 5min", "checkpoint_timeout = 5m", "checkpoint_timeout = 2d"]),
    ("random_page_cost", &["random_page_cost = .5", "random_page_cost = 1.1e1", "random_page_cost = 1,1"]),
    (
        "cluster_name",
        &["cluster_name = 'it''s \\'a\\' # b'", "cluster_name = a-b:c/d.e", "cluster_name = /a", "cluster_name = 'a"],
    ),
    ("default_transaction_isolation", &["default_transaction_isolation = 'Repeatable Read'"]),
    (
        "synchronous_standby_names",
        &[
            "synchronous_standby_names = 'any 1(a,\"b,\"\"c\", *)'",
            "synchronous_standby_names = '2 (a, b)'",
            "synchronous_standby_names = '1, 2'",
            "synchronous_standby_names = 'db-1'",
            "synchronous_standby_names = 'FIRST 0 (a)'",
            "synchronous_standby_names = 'ANY (a, b)'",
            "synchronous_standby_names = 'a,'",
            "synchronous_standby_names = first",
            "synchronous_standby_names = ' '",
        ],
    ),
];

#[duress_testkit::requires("userns", "postgres|/usr/lib/postgresql/*/bin/postgres")]
#[test]
fn effective_values_and_rejections_match_the_server() {
    let postgres = installed("postgres");
    let mut disagreements = Vec::new();
    for (parameter, text) in CASES.iter().flat_map(|(parameter, texts)| texts.iter().map(move |text| (parameter, text)))
    {
        let files = Files::new("postgresql.conf", text);
        let output = Command::new(&postgres).args(["-C", parameter, "-D"]).arg(files.path()).output().unwrap();
        let real =
            output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim_end_matches('\n').to_owned());
        let ours =
            files.accepted(Product::PostgreSql).map(|ours| value(&ours, parameter).unwrap_or("unset").to_owned());
        if ours != real {
            disagreements
                .push(format!("{text:?}: {ours:?}, not {real:?}\n{}", String::from_utf8_lossy(&output.stderr)));
        }
    }
    assert_agreement(&disagreements);
}

#[duress_testkit::requires("userns", "postgres|/usr/lib/postgresql/*/bin/postgres")]
#[test]
fn the_catalog_covers_every_parameter_of_the_server() {
    let postgres = installed("postgres");
    let output = Command::new(postgres).arg("--describe-config").output().unwrap();
    let table = String::from_utf8(output.stdout).unwrap();
    assert!(table.lines().count() > 200, "{table}");
    for row in table.lines() {
        let [name, _, _, real_type, _, real_min, real_max, ..] = row.split('\t').collect::<Vec<_>>()[..] else {
            panic!("{row}")
        };
        let matches = match PARAMETERS.get(&name.to_lowercase()).unwrap_or_else(|| panic!("{name} is missing")).1 {
            Kind::Bool => real_type == "BOOLEAN",
            Kind::Enum(_) => real_type == "ENUM",
            Kind::Number { min, max, .. } => min <= real_min.parse().unwrap() && max >= real_max.parse().unwrap(),
            _ => true,
        };
        assert!(matches, "{row}");
    }
}
