//! Tests of the MongoDB client against a replica set of one server.

use super::*;
use crate::test_servers::{Client, Server, block_on, config, eventually};

#[duress_testkit::requires("mongod")]
#[test]
fn only_rejections_of_single_writes_are_definite() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(|port| {
        let mut command = std::process::Command::new("mongod");
        command.args(["--replSet=rs", "--nounixsocket", "--bind_ip=127.0.0.1", &format!("--port={port}"), "--dbpath"]);
        command.arg(folder.path());
        command
    });
    let templates = [
        ("read", r#"{"find": "r", "filter": {"_id": {key}}}"#),
        ("write", r#"{"update": "r", "updates": [{"q": {"_id": {key}}, "u": {"v": {value}}, "upsert": true}]}"#),
        ("cas", r#"{"findAndModify": "r", "query": {"_id": {key}, "v": {from}}, "update": {"v": {to}}}"#),
        ("put", r#"{"update": "r", "updates": [{"q": {"_id": {key}}, "u": {"v": {value}}}]}"#),
        ("add", r#"{"insert": "r", "documents": [{"_id": {key}}]}"#),
        ("append", r#"{"insert": "r", "documents": [{"_id": {key}, "v": {value}}, {"_id": {key}}]}"#),
        ("enqueue", r#"{"insert": "r", "documents": [{"_id": {key}, "v": {value}}], "writeConcern": {"w": 2}}"#),
        ("get", r#"{"find": "r", "batchSize": 1}"#),
    ];
    let value = Some("/cursor/firstBatch/0/v".to_owned());
    let templates = templates
        .map(|(name, text)| (name, Template { command: text.into(), value: value.clone(), ..Template::default() }));
    block_on(async {
        let client = Client::<Mongodb>::with_config(&[&server], "register", config(&server, "", &templates));
        client.check("write k 1", "fail NotWritablePrimary").await;
        let plain = crate::Server { address: server.address, node: 0, tls: None };
        assert!(mongodb_command(&plain, r#"{"replSetInitiate": {}}"#).await.is_err());
        mongodb_command(&plain, r#"{"replSetInitiate": {}, "$db": "admin"}"#).await.unwrap();
        eventually(async || client.attempt("write k 1", "ok").await).await;
        client.check_register().await;
        for (op, expected) in [
            ("put missing 1", "info no-match"),
            ("add a", "ok"),
            ("add a", "fail 11000"),
            ("read a", "info no-value"),
            ("append b 1", "info 11000"),
            ("read b", "ok 1"),
            ("enqueue c 1", "info UnsatisfiableWriteConcern"),
            ("get k", "info incomplete"),
        ] {
            client.check(op, expected).await;
        }
    });
}
