//! The options under `target.client`.

use duress_plug::Opt;

const REQUEST: &[Opt] = &[
    Opt::phrase(
        "request",
        "Method and path, as in `PUT /kv/{key}`. There are `{key}`, `{value}`, and for a compare-and-set `{from}` and `{to}`; `{key:base64}` and `{value:json}` write them so.",
    ),
    Opt::phrase("body", "What is sent, with the same placeholders."),
    Opt::pairs("headers", "Headers of the request."),
    Opt::phrase(
        "value",
        "Where in a JSON answer the value is, as in `/node/value`, or `body` for all of the answer. Unless it is given there is none.",
    ),
    Opt::choice("as", &[("text", "as it stands"), ("base64", "in Base64")], "How the value is written there."),
    Opt::words(
        "absent",
        "What says that there is no value: statuses, and `missing` if nothing is at `value`; 404 unless they are given.",
    ),
    Opt::words(
        "fails",
        "Statuses that say that it certainly did not happen. Any other than 200 to 299 leaves that open.",
    ),
    Opt::phrase("done", "Where in a JSON answer it says `true` if it happened; if it doesn't, it failed."),
];

pub(crate) const CLIENT: &[Opt] = &[
    Opt::words("command", "A program of yours that is asked by JSON lines; see `docs/clients.md`."),
    Opt::pairs("environment", "Variables of that program, beside those that Duress itself has."),
    Opt::groups("http", REQUEST, "The request for each operation, by its name: `read`, `write`, …"),
    Opt::pairs(
        "redis",
        "The command for each operation, by its name, for Redis and what speaks its protocol: `read: GET {key}`.",
    ),
    Opt::pairs(
        "postgres",
        "The statement for each operation, by its name, for PostgreSQL and what speaks its protocol. A transaction's steps are `read`, `write` and `append`; it begins with `begin`.",
    ),
    Opt::pairs(
        "mysql",
        "The same for MySQL, MariaDB and what speaks their protocol, by an account without a password.",
    ),
    Opt::pairs(
        "zookeeper",
        "What to do for each operation, for ZooKeeper: `read: sync get /{key}`, `write: set /{key} {value}`, `cas: cas /{key} {from} {to}`.",
    ),
    Opt::pairs(
        "amqp",
        "What to do for each operation, for RabbitMQ: `enqueue: publish {key} quorum`, `dequeue: get {key} quorum`.",
    ),
    Opt::pairs(
        "nats",
        "What to do for each operation, for NATS with JetStream: `read: get {key}`, `write: put {key} {value}`, `cas: cas {key} {from} {to}`; `add: publish all {value}`, `read: messages all`.",
    ),
    Opt::phrase(
        "login",
        "How such a connection begins: for PostgreSQL and MySQL who logs in where, as in `user=me dbname=test`; for RabbitMQ and NATS as `guest guest`; for Redis a command.",
    ),
    Opt::integer("port", 1..=65_535, 1, "The port that is asked, unless it is the target's.").unset(),
    Opt::flag(
        "self_test",
        true,
        "Whether a write, a read and two compare-and-sets are tried before a register workload, to catch a client that misreads replies.",
    ),
    Opt::flag("cas", false, "Whether your program knows `cas`, compare-and-set, which is asked for only then."),
    Opt::millis(
        "timeout",
        10..=600_000,
        2_000,
        "How long an operation may take before nobody knows what became of it.",
    ),
    Opt::choice(
        "probe",
        &[
            ("write", "by a `write` to a key that begins with `probe-`"),
            ("read", "by a `read` of such a key"),
            ("connect", "by a connection to `port`, which says little"),
        ],
        "How a node is asked whether it serves, before the workload begins and after everything is healed.",
    ),
];
