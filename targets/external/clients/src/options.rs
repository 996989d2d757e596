//! The options under `target.client`.

use duress_core::plugin::Opt;

const FIELDS: Opt = Opt::pairs("fields", "Parts of the reply to keep in the history: `revision: /header/revision`.");

const MONGODB: &[Opt] = &[
    Opt::phrase("command", "The database command as JSON, with placeholders. `$db` defaults to `test`."),
    Opt::phrase("value", "The location of the result in the reply, as in `/cursor/firstBatch/0/value`."),
    FIELDS,
];

const EARLIER_REQUEST: &[Opt] = &[
    Opt::phrase("request", "The method and path."),
    Opt::phrase("body", "The body."),
    Opt::pairs("headers", "The headers."),
    Opt::pairs(
        "save",
        "New placeholders for the later requests, each with a JSON pointer, `body` or a header: `{id: /id, etag: ETag}`.",
    ),
    Opt::pairs(
        "require",
        "The values that the response must have, or else the operation fails: `{/value: \"{from}\"}`.",
    ),
];

const PAGES: &[Opt] = &[
    Opt::phrase("next", "A JSON pointer to the URL of the next page, or with `cursor` to its cursor."),
    Opt::phrase("cursor", "The query parameter that takes the value at `next`."),
    Opt::phrase("offset", "The query parameter that takes the number of elements to skip."),
    Opt::phrase("number", "The query parameter that takes the number of a page. The first page is 1."),
];

const REQUEST: &[Opt] = &[
    Opt::phrase(
        "request",
        "The method and path, as in `PUT /kv/{key}`. The placeholders are `{key}`, `{value}`, and for a compare-and-set `{from}` and `{to}`; `{key:base64}` and `{value:json}` choose a format.",
    ),
    Opt::phrase("body", "The body, with the same placeholders. Values are escaped for JSON, forms and XML."),
    Opt::pairs("headers", "The headers, with the same placeholders."),
    Opt::phrase(
        "value",
        "The location of the result in a JSON response, as in `/node/value`, or `body` for the whole response. `*` selects every element, as in `/jobs/*/id`.",
    ),
    Opt::phrase(
        "accounts",
        "For balances that `value` selects with `*`: the location of their accounts, as in `/*/id`.",
    ),
    Opt::group("pages", PAGES, "How to request the further pages of a list. A `Link` header needs no option."),
    Opt::list(
        "before",
        EARLIER_REQUEST,
        "Requests that the operation sends first, for example to get a token or an ID.",
    ),
    Opt::choice("as", &[("text", "verbatim"), ("base64", "in Base64")], "The encoding of the result."),
    Opt::words(
        "absent",
        "The statuses that mean \"not found\". Include `missing` if a response with nothing at `value` means the \
         same. `200 no such key` also requires that text in the body. The default is 404.",
    ),
    Opt::words(
        "fails",
        "The statuses that prove that the operation had no effect, each with a text as in `absent` if needed. Any other \
         status outside 200 to 299 is indeterminate.",
    ),
    Opt::phrase(
        "done",
        "The location of a flag that says whether the operation was applied: a JSON pointer, or `body` for the whole response.",
    ),
    FIELDS,
    Opt::phrase("events", "For `watch`: the list of events in a line of the response. By default a line is one event."),
    Opt::phrase("revision", "For `watch`: the location of the revision in an event. The request resumes at `{from}`."),
    Opt::phrase("compacted", "For `watch`: the oldest available revision, in a line that reports a compaction."),
];

const TLS: &[Opt] = &[
    Opt::phrase("ca", "A PEM file with the certificates that sign the servers' certificates."),
    Opt::flag("verify", true, "Whether the servers' certificates are verified, which requires `ca`."),
    Opt::phrase(
        "name",
        "The name that a server's certificate must have, as in `{name}.test`. By default any name is accepted.",
    ),
    Opt::phrase("cert", "A PEM file with the client's certificate chain."),
    Opt::phrase("key", "A PEM file with the client's private key."),
];

const SENTINEL: &[Opt] = &[
    Opt::phrase("master", "The name under which the sentinels monitor the master."),
    Opt::words("on", "The nodes or groups that run a sentinel. The default is the nodes that serve clients."),
    Opt::integer("port", 1..=65_535, 26_379, "The port of the sentinels."),
    Opt::phrase("login", "A command that authenticates to a sentinel, as in `AUTH secret`."),
];

/// The options under `target.client`.
pub const CLIENT: &[Opt] = &[
    Opt::words("command", "Your own client program, which speaks JSON lines; see `docs/clients.md`."),
    Opt::pairs("environment", "Additional environment variables for the client program."),
    Opt::groups("http", REQUEST, "The HTTP request for each operation, by its name: `read`, `write`, …"),
    Opt::pairs("redis", "The command for each operation, for Redis and compatible servers: `read: GET {key}`."),
    Opt::pairs(
        "postgres",
        "The SQL for each operation, for PostgreSQL and compatible servers. A transaction runs `begin`, then `read`, `write` or `append` for each step, then `commit`.",
    ),
    Opt::pairs("mysql", "The SQL for each operation, for MySQL, MariaDB and compatible servers."),
    Opt::groups("mongodb", MONGODB, "The MongoDB command for each operation, by its name."),
    Opt::pairs(
        "zookeeper",
        "The ZooKeeper command for each operation: `read: sync get /{key}`, `write: set /{key} {value}`, `cas: cas /{key} {from} {to}`.",
    ),
    Opt::pairs(
        "amqp",
        "The RabbitMQ command for each operation: `enqueue: publish {key} quorum`, `dequeue: get {key} quorum`.",
    ),
    Opt::pairs(
        "nats",
        "The NATS JetStream command for each operation: `read: get {key}`, `write: put {key} {value}`, `cas: cas {key} {from} {to}`; `add: publish all {value}`, `read: messages all`.",
    ),
    Opt::pairs(
        "servers",
        "For a second protocol, the group or node that serves it, optionally with a port: `{postgres: db}`, `{redis: \"n1:6380\"}`.",
    ),
    Opt::phrase(
        "login",
        "The credentials: `user=me password=secret dbname=test` for PostgreSQL and MySQL, `guest guest` for RabbitMQ and NATS, a command such as `AUTH secret` for Redis.",
    ),
    Opt::group("tls", TLS, "Connect with TLS, for HTTP, PostgreSQL, MySQL, MongoDB and Redis."),
    Opt::group("sentinel", SENTINEL, "Find the Redis master through Sentinel."),
    Opt::integer("port", 1..=65_535, 1, "The port to which clients connect, if it is not the target's `port`.").unset(),
    Opt::flag("cas", false, "Whether your client program supports `cas`, compare-and-set."),
    Opt::flag(
        "self_test",
        true,
        "Whether an update is tried and read back before any fault, to catch a client that sends wrong requests or misreads replies.",
    ),
    Opt::integer(
        "max_value_size",
        32..=8 << 20,
        32,
        "Gives each value its own size in bytes, from the workload's `value_size` to this.",
    )
    .unset(),
    Opt::millis("timeout", 10..=600_000, 2_000, "The time after which an operation without a reply is indeterminate."),
    Opt::choice(
        "probe",
        &[
            (
                "write",
                "write to a key that starts with `probe-`, or without a `write` template send a harmless request",
            ),
            ("read", "read a key that starts with `probe-`"),
            ("connect", "only connect to `port`"),
        ],
        "The liveness probe for each node, sent before the workload and after all faults are healed.",
    ),
];
