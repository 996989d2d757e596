//! Requests and replies of every workload, compared with Maelstrom's schemas.

use super::*;
use crate::message::Message;

fn op(name: &str, value: Json) -> Op {
    Op::on(Function::named(name), "r12", serde_json::from_value::<Value>(value).unwrap())
}

fn result(serves: MaelstromWorkload, op: &Op, reply: &str, strict: bool) -> Result<Value, ClientReply> {
    let reply = Message::parse(&format!(r#"{{"src":"n0","dest":"c1","body":{reply}}}"#)).unwrap();
    serves.result(op, &serves.request(op).unwrap(), &reply.body, strict)
}

#[test]
fn operations_become_requests() {
    for (serves, op, request) in [
        (MaelstromWorkload::LinKv, op("cas", json!([1, 2])), json!({"type": "cas", "key": 12, "from": 1, "to": 2})),
        (MaelstromWorkload::LinKv, op("cas", json!([null, 2])), json!({"type": "cas", "key": 12, "from": 0, "to": 2})),
        (MaelstromWorkload::GSet, op("add", json!(7)), json!({"type": "add", "element": 7})),
        (MaelstromWorkload::Kafka, op("send", json!([["send", 3, 7]])), json!({"type": "send", "key": "3", "msg": 7})),
        (
            MaelstromWorkload::Kafka,
            op("poll", json!([["poll", {"3": 0}]])),
            json!({"type": "poll", "offsets": {"3": 0}}),
        ),
        (MaelstromWorkload::Kafka, op("assign", json!([3])), json!({"type": "list_committed_offsets", "keys": ["3"]})),
    ] {
        assert_eq!(serves.request(&op), Some(request));
    }
    assert_eq!(MaelstromWorkload::GSet.request(&op("cas", json!([1, 2]))), None);
    let polled = json!({"type": "poll_ok", "msgs": {"3": [[9, 7], [10, 8]], "4": []}});
    assert_eq!(commit_request(&polled), Some(json!({"type": "commit_offsets", "offsets": {"3": 10}})));
}

#[test]
fn well_formed_replies_become_results() {
    let read = op("read", Json::Null);
    let generate = op("generate", Json::Null);
    let send = op("send", json!([["send", 3, 7]]));
    let poll = op("poll", json!([["poll", {"3": 0}]]));
    let assign = op("assign", json!([3]));
    let txn = op("txn", json!([["r", 1, null], ["append", 1, 2]]));
    let wide = "340282366920938463463374607431768211455";
    for (serves, op, reply, expected) in [
        (MaelstromWorkload::LinKv, &read, r#"{"type":"read_ok","value":3,"msg_id":1}"#, "3"),
        (MaelstromWorkload::LinKv, &read, r#"{"type":"error","code":20}"#, "nil"),
        (MaelstromWorkload::Broadcast, &read, r#"{"type":"read_ok","messages":[1,2,1]}"#, "[1 2]"),
        (MaelstromWorkload::Broadcast, &read, r#"{"type":"read_ok","messages":null}"#, "[]"),
        (MaelstromWorkload::UniqueIds, &generate, &format!(r#"{{"type":"generate_ok","id":{wide}}}"#), wide),
        (MaelstromWorkload::UniqueIds, &generate, r#"{"type":"generate_ok","id":null}"#, "{:id nil}"),
        (MaelstromWorkload::Kafka, &send, r#"{"type":"send_ok","offset":9}"#, r#"[["send" 3 [9 7]]]"#),
        (
            MaelstromWorkload::Kafka,
            &poll,
            r#"{"type":"poll_ok","msgs":{"3":[[9,7]],"4":null}}"#,
            r#"[["poll" {3 [[9 7]], 4 []}]]"#,
        ),
        (MaelstromWorkload::Kafka, &assign, r#"{"type":"list_committed_offsets_ok","offsets":{"3":-1}}"#, "{3 -1}"),
        (
            MaelstromWorkload::ListAppend,
            &txn,
            r#"{"type":"txn_ok","txn":[["r",1,[1]],["append",1,2]]}"#,
            "[[:r 1 [1]] [:append 1 2]]",
        ),
    ] {
        assert_eq!(result(serves, op, reply, true).map(|value| value.to_string()), Ok(expected.into()), "{reply}");
    }
}

#[test]
fn only_definite_errors_fail_an_operation() {
    let write = op("write", json!(1));
    let error =
        |code: i64| result(MaelstromWorkload::LinKv, &write, &format!(r#"{{"type":"error","code":{code}}}"#), true);
    for code in [1, 10, 11, 12, 14, 20, 21, 22, 30] {
        assert_eq!(error(code), Err(ClientReply::failed(format!("error-{code}"))));
    }
    for code in [0, 13, 15, 1000] {
        assert_eq!(error(code), Err(ClientReply::unknown(format!("error-{code}"))));
    }
}

#[test]
fn malformed_replies_are_indeterminate_and_name_the_problem() {
    let read = op("read", Json::Null);
    let add = op("add", json!(1));
    let poll = op("poll", json!([["poll", {"3": 0}]]));
    let cas = op("cas", json!([null, 1]));
    let txn = op("txn", json!([["r", 1, null]]));
    let bad_txn = "`txn` in `txn_ok` is not the requested transaction with its reads filled in";
    let bad_logs = "`msgs` in `poll_ok` is not an object of arrays of [offset, message] pairs";
    let extra = r#"{"type":"add_ok","element":1}"#;
    for (serves, op, reply, problem) in [
        (MaelstromWorkload::GSet, &add, r#"{"type":"read_ok"}"#, "the reply to `add` has type `read_ok`, not `add_ok`"),
        (MaelstromWorkload::GSet, &add, "{}", "the reply to `add` has no `type`"),
        (MaelstromWorkload::GSet, &add, extra, "`add_ok` has the unexpected field `element`"),
        (MaelstromWorkload::GSet, &add, r#"{"type":"add_ok","msg_id":null}"#, "`msg_id` in `add_ok` is not an integer"),
        (
            MaelstromWorkload::Broadcast,
            &read,
            r#"{"type":"read_ok","value":[]}"#,
            "`read_ok` lacks the field `messages`",
        ),
        (
            MaelstromWorkload::Counter,
            &read,
            r#"{"type":"read_ok","value":1.0}"#,
            "`value` in `read_ok` is not an integer",
        ),
        (MaelstromWorkload::Kafka, &poll, r#"{"type":"poll_ok","msgs":{"3":[7]}}"#, bad_logs),
        (
            MaelstromWorkload::LinKv,
            &cas,
            r#"{"type":"cas_ok"}"#,
            "`cas_ok` for `from: 0`, a value that was never written",
        ),
        (MaelstromWorkload::RwRegister, &txn, r#"{"type":"txn_ok","txn":[]}"#, bad_txn),
        (MaelstromWorkload::ListAppend, &txn, r#"{"type":"txn_ok","txn":[["r",1,5]]}"#, bad_txn),
    ] {
        assert_eq!(result(serves, op, reply, true), Err(ClientReply::unknown(format!("malformed-reply: {problem}"))));
    }
    assert_eq!(result(MaelstromWorkload::GSet, &add, extra, false), Ok(Value::Nil));
}
