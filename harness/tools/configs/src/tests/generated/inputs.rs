//! Generates settings from the catalogs, with valid and invalid values, odd quoting, repetition and includes. Paths are
//! relative, and settings that depend on the machine or would cut off the test's client are left out.

use std::collections::BTreeSet;

use duress_core::seed::Seed;

use self::Place::{Flag, Included, Main, Variable};
use crate::catalog::{Catalog, Kind};
use crate::table::matches;
use crate::{etcd, mongodb, mysql, postgresql, redis};

pub(crate) struct Random(Seed, u64);

impl Random {
    pub(crate) fn new(seed: u64) -> Random {
        Random(Seed(seed), 0)
    }

    pub(crate) fn below(&mut self, bound: usize) -> usize {
        self.1 += 1;
        self.0.decide(&[self.1]).below(bound as u64) as usize
    }

    fn choose<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }

    /// One of the texts between bars.
    pub(crate) fn pick<'a>(&mut self, texts: &'a str) -> &'a str {
        self.choose(&texts.split('|').collect::<Vec<_>>())
    }

    fn rarely<'a>(&mut self, usual: &'a str, odd: &'a str) -> &'a str {
        let texts = if self.below(12) == 0 { odd } else { usual };
        self.pick(texts)
    }

    /// A setting of the catalog, or as often one of `samples`, which have the form `name=value|value`.
    fn setting(&mut self, catalog: &Catalog, excluded: &str, booleans: &str, samples: &[&str]) -> (String, String) {
        let name = self.choose(&catalog.names());
        let (key, kind) = catalog.get(name).unwrap();
        if self.below(2) == 0 || excluded.split(' ').any(|pattern| matches(pattern, key)) {
            return self.sample(samples);
        }
        let value = match kind {
            _ if self.below(12) == 0 => self.pick("|-1|1.5|0x10|010|+1|1e2|1 2|t|On|maybe|1kB|1mb|5s|1min").into(),
            Kind::Bool => self.pick(booleans).into(),
            Kind::Enum(members) => self.pick(members).into(),
            Kind::Number { min, max, .. } => {
                let low = min.max(-5.0);
                let high = max.min(min.max(0.0) + 1_000.0);
                self.choose(&[low, low + 1.0, high, high, (low + high).div_euclid(2.0), low - 1.0, high + 1.0])
                    .to_string()
            }
            Kind::Memory => self.pick("0|10mb|1G|2000000").into(),
            _ => self.pick("a|1|./a|a b|").into(),
        };
        (name.into(), value)
    }

    fn sample(&mut self, samples: &[&str]) -> (String, String) {
        let (name, values) = self.choose(samples).split_once('=').unwrap();
        (name.into(), self.pick(values).into())
    }

    fn items(&mut self, mut item: impl FnMut(&mut Random) -> (Place, String)) -> Vec<(Place, String)> {
        (0..=self.below(4)).map(|_| item(self)).collect()
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Place {
    Main,
    Included,
    Flag,
    Variable,
}

/// `<Place>` in the templates stands for the items of that place.
pub(super) struct Case {
    file: String,
    command: String,
    pub(super) items: Vec<(Place, String)>,
}

impl Case {
    pub(super) fn needs_unit(&self) -> bool {
        self.file.is_empty() || self.items.iter().any(|(place, _)| [Flag, Variable].contains(place))
    }

    /// The files, in the form of `Files::new`. A shell reads the unit's lines in the same way as systemd.
    pub(super) fn text(&self) -> String {
        let Case { file, command, items } = self;
        let text =
            format!("{file}==> more.conf\n<Included>==> server.service\n[Service]\n<Variable>ExecStart={command}\n");
        [(Main, "", "\n"), (Included, "", "\n"), (Flag, " ", ""), (Variable, "Environment=\"", "\"\n")].iter().fold(
            text,
            |text, (place, before, after)| {
                let own = items.iter().filter(|item| item.0 == *place).flat_map(|(_, item)| [*before, item, after]);
                text.replace(&format!("<{place:?}>"), &own.collect::<String>())
            },
        )
    }
}

fn fill(template: &str, (name, value): (String, String)) -> String {
    template.replace("NAME", &name.to_uppercase()).replace("<n>", &name).replace("<v>", &value)
}

pub(super) fn redis(random: &mut Random, program: &str) -> Case {
    const EXCLUDED: &str = "dir include unixsocket* daemonize supervised syslog-enabled requirepass user aclfile loadmodule \
        *cpulist locale-* rdma-* *mptcp socket-mark-id tls-*file tls-*dir bind* activedefrag maxclients maxmemory-clients \
        client-default-resp";
    const SAMPLES: [&str; 15] = [
        "appendonly=yes|no|YES",
        "appendonly=yes",
        "appendfsync=always|everysec|no|Always",
        "no-appendfsync-on-rewrite=yes|no",
        "maxmemory=0|100mb|1g",
        "maxmemory-policy=allkeys-lru|noeviction|volatile-ttl",
        "save=900 1|900 1 60 100|900",
        "dbfilename=a.rdb|./a.rdb",
        "requirepass=secret",
        "user=app on >a ~* +@all|app on #12 +get|b +nothing|b allkeys ~a",
        "rename-command=KEYS b|FLUSHALL b|NOTHING c",
        "bind=127.0.0.1|127.0.0.1,10.0.0.1|10.0.0.1 127.0.0.1|127.0.0.1 127.0.0.1",
        "replicaof=127.0.0.2 1|no one",
        "client-output-buffer-limit=replica 1mb 1mb 60|other 0 0 0",
        "notify-keyspace-events=KEA|Q",
    ];
    let items = random.items(|random| {
        let place = random.choose(&[Main, Main, Main, Included, Flag]);
        let template = match place {
            Flag => "--<n> \"<v>\"",
            _ => random.rarely(
                "<n> <v>|<n> <v>|NAME <v>|\t<n>  \"<v>\"\r|<n> '<v>'",
                "<n> <v> # note|<n>=<v>|<n> \"<v>|<n>x <v>|# <n> <v>",
            ),
        };
        (place, fill(template, random.setting(&redis::DIRECTIVES, EXCLUDED, "yes|no", &SAMPLES)))
    });
    let file = random.pick("unixsocket socket\n<Main>include more.conf\n|unixsocket socket\ninclude mor*.conf\n<Main>");
    Case { file: file.into(), command: format!("{program} server.conf<Flag>"), items }
}

pub(super) fn sentinel(random: &mut Random) -> Case {
    const SAMPLES: [&str; 13] = [
        "monitor=b 127.0.0.2 2 2|b localhost 2 1|c ::1 1 3|a 127.0.0.2 1 1|c 127.0.0.2 0 1|c 127.0.0.2 1 0",
        "down-after-milliseconds=a 5000|a 30s|a +7|a 0|b 100|a 4294967297",
        "failover-timeout=a 10000|a 010|a -1",
        "parallel-syncs=a 1|a 0|a x",
        "auth-pass=a secret|a 'b c'|a",
        "known-replica=a 127.0.0.3 1|a 127.0.0.4 1|a localhost 1|a 127.0.0.3 70000",
        "known-sentinel=a 127.0.0.5 1|a 127.0.0.5 1 0123456789012345678901234567890123456789",
        "myid=1123456789012345678901234567890123456789|1",
        "resolve-hostnames=yes|YES|no|true",
        "announce-ip=10.0.0.1|name",
        "rename-command=a CONFIG b|a INFO b",
        "master-reboot-down-after-period=a 0|a 100|a -1",
        "current-epoch=1|x",
    ];
    let items = random.items(|random| {
        let template = random.rarely(
            "sentinel <n> <v>|SENTINEL NAME <v>|sentinel \"<n>\" <v>\r",
            "sentinel <n> <v> # note|sentinel <n>x <v>|<n> <v>",
        );
        let place = random.choose(&[Main, Main, Main, Included, Flag]);
        (place, fill(if place == Flag { "--sentinel <n> <v>" } else { template }, random.sample(&SAMPLES)))
    });
    let file = "unixsocket socket\n<Main>sentinel monitor a 127.0.0.2 1 2\ninclude more.conf\n";
    Case { file: file.into(), command: "redis-server server.conf<Flag> --sentinel".into(), items }
}

pub(super) fn postgresql(random: &mut Random) -> Case {
    const EXCLUDED: &str = "port unix_socket_* *_file *_dir *_directory *_libraries lc_* huge_page* max_stack_depth bonjour \
        ssl listen_addresses *_auth_delay statement_timeout idle_*timeout db_user_namespace log_filename jit_* role \
        session_authorization temp_file_limit";
    const SAMPLES: [&str; 13] = [
        "fsync=on|off|f|0|TRUE",
        "fsync=off",
        "full_page_writes=on|off|no",
        "synchronous_commit=on|off|local|remote_apply|false",
        "synchronous_standby_names=|a|ANY 1 (a, b)|ANY (a)",
        "wal_level=replica|logical|minimal",
        "max_wal_senders=0|5",
        "shared_buffers=16MB|1000|1.5MB",
        "min_wal_size=80MB|16MB",
        "timezone=UTC|Europe/Paris|Europe/Pariss",
        "datestyle=iso, mdy|iso, sql",
        "listen_addresses=*|localhost, 10.0.0.1|127.0.0.1 10.0.0.1",
        "my.option=1",
    ];
    let items = random.items(|random| {
        let place = random.choose(&[Main, Main, Main, Included, Flag]);
        let template = match place {
            Flag => random.pick("-c \"<n>=<v>\"|\"--<n>=<v>\"|\"-cNAME=<v>\"|-F"),
            _ => random.rarely(
                "<n> = '<v>'|<n>='<v>' # it's|NAME '<v>'\r|<n> = <v>",
                "<n> = \"<v>\"|<n>: <v>|<n> = <v>;|<n>x = '<v>'|#<n> = <v>",
            ),
        };
        (place, fill(template, random.setting(&postgresql::PARAMETERS, EXCLUDED, "on|off", &SAMPLES)))
    });
    let order = random.pick("<Main>include 'more.conf'\n|include_if_exists = 'more.conf'\n<Main>");
    let file = format!("unix_socket_directories = '.'\nshared_buffers = 2MB\n{order}");
    Case { file, command: "postgres -D data -c config_file=server.conf<Flag>".into(), items }
}

/// etcd rounds the election timeout down to whole heartbeats, so the samples are multiples.
pub(super) fn etcd(random: &mut Random) -> Case {
    const EXCLUDED: &str = "discovery* proxy initial-cluster-state log* enable-log-* debug *-file *-dir *mlock heartbeat-interval election-timeout";
    const SAMPLES: [&str; 12] = [
        "force-new-cluster=true|true|false",
        "unsafe-no-fsync=true|false|1",
        "heartbeat-interval=50|0x14|100|500",
        "election-timeout=1000|2000|500|1s",
        "data-dir=data|./other",
        "wal-dir=wal",
        "name=default|a",
        "auto-compaction-retention=1h|1|1d",
        "listen-peer-urls=http://localhost:2380|http://0.0.0.0:2380|https://127.0.0.1:2380|http://127.0.0.1:2379",
        "listen-client-urls=http://127.0.0.1:2379|http://127.0.0.1:2379,http://0.0.0.0:2379|https://127.0.0.1:2379",
        "advertise-client-urls=http://127.0.0.1:2379|127.0.0.1:2379",
        "initial-cluster=default=http://localhost:2380,b=http://127.0.0.2:2380|a=http://localhost:2380",
    ];
    let has_file = random.below(2) == 0;
    let items = random.items(|random| {
        let (name, value) = random.setting(&etcd::SETTINGS, EXCLUDED, "true|false", &SAMPLES);
        match random.choose(if has_file { &[Main, Main, Main, Main, Variable][..] } else { &[Flag, Variable] }) {
            Main => (
                Main,
                fill(
                    random
                        .rarely("<n>: <v>|<n>:  <v> # note|\"<n>\": <v>", "<n>: '<v>'|NAME: <v>|<n>: [<v>]|<n>x: <v>"),
                    (name, value),
                ),
            ),
            Flag => (Flag, fill(random.rarely("\"--<n>=<v>\"|\"-<n>=<v>\"", "--<n> \"<v>\"|--<n>x=1"), (name, value))),
            _ => (Variable, fill("ETCD_NAME=<v>", (name.replace('-', "_"), value))),
        }
    });
    let (file, flags) = if has_file {
        ("logger: zap\nlog-outputs: [stderr]\nmax-wals: 5\n<Main>", "--config-file server.conf")
    } else {
        ("", "--logger=zap")
    };
    Case { file: file.into(), command: format!("etcd {flags}<Flag>"), items }
}

pub(super) fn zookeeper(random: &mut Random) -> Case {
    const SAMPLES: [&str; 14] = [
        "forceSync=no|yes|false",
        "forceSync=no",
        "tickTime=2000|+500|0|2s",
        "syncLimit=2|0",
        "minSessionTimeout=4000|-1|90000",
        "clientPort=2182|70000",
        "clientPortAddress=127.0.0.1|10.0.0.1",
        "dataLogDir=logs|.",
        "standaloneEnabled=true|FALSE",
        "peerType=participant|observer|voter",
        "snapCount=100|x",
        "snapshot.compression.method=gz|zip",
        "autopurge.snapRetainCount=1|3|three",
        "server.3=127.0.0.3:2888:3888|127.0.0.3:2888:3888:observer|127.0.0.3:2888",
    ];
    let items = random.items(|random| match random.choose(&[Main, Main, Main, Flag, Variable]) {
        Main => (
            Main,
            fill(
                random.rarely("<n>=<v>| <n> : <v> \r|<n> <v>", "<n>=<v> # note|NAME=<v>|<n>=\"<v>\"|!<n>=<v>"),
                random.sample(&SAMPLES),
            ),
        ),
        Flag => (Flag, fill("-Dzookeeper.<n>=<v>", random.sample(&SAMPLES[..3]))),
        _ => {
            let name = random.pick("JAVA_TOOL_OPTIONS|JDK_JAVA_OPTIONS|_JAVA_OPTIONS");
            (Variable, fill(&format!("{name}=-Dzookeeper.<n>=<v>"), random.sample(&SAMPLES[..3])))
        }
    });
    let ensemble =
        random.pick("|initLimit=5\nsyncLimit=2\nserver.1=127.0.0.1:2888:3888\nserver.2=127.0.0.2:2888:3888\n");
    let command = "java -Xmx128m -XX:+UseSerialGC -XX:-UsePerfData -XX:TieredStopAtLevel=1<Flag> -cp \
        /usr/share/java/slf4j-simple.jar:/usr/share/java/zookeeper.jar org.apache.zookeeper.server.quorum.QuorumPeerMain ./server.conf";
    Case {
        file: format!("dataDir=./.\nclientPort=2181\nadmin.enableServer=false\n{ensemble}<Main>==> myid\n1\n"),
        command: command.into(),
        items,
    }
}

/// `Included` stands for the dynamic configuration.
pub(super) fn patroni(random: &mut Random) -> Case {
    const PARAMETERS: [&str; 7] = [
        "fsync=on|off|'off'|false|0|f",
        "full_page_writes=on|off|no",
        "synchronous_commit=on|off|local|'off'|never",
        "max_connections=50|1|many",
        "min_wal_size=80MB|16MB",
        "timezone=UTC|Nowhere",
        "no_such_parameter=1",
    ];
    const FILE: &str = "scope: main\nname: a\netcd3: {host: '127.0.0.1:2379'}\nrestapi: {listen: '127.0.0.1:8008'}\n\
        watchdog: {mode: 'off'}\nbootstrap:\n  initdb: [no-sync]\n  dcs:\n    loop_wait: 1\n    <dcs>\n    postgresql:\n      parameters:\n        \
        shared_buffers: 2MB\n<Included>postgresql:\n  listen: 127.0.0.1:5432\n  data_dir: data\n  \
        authentication: {superuser: {username: postgres}, replication: {username: b}}\n  parameters:\n    \
        unix_socket_directories: .\n<Main>";
    let items = random.items(|random| {
        let line = fill(random.rarely("<n>: <v>|'<n>': <v> # note", "NAME: <v>|<n> = <v>"), random.sample(&PARAMETERS));
        match random.below(5) {
            0 => (Variable, random.pick("PATRONI_POSTGRESQL_DATA_DIR=other|PATRONI_NAME=b|PATRONI_RESTAPI_LISTEN=8008|PATRONI_RESTAPI_CONNECT_ADDRESS=localhost:8008").into()),
            1 | 2 => (Main, format!("    {line}")),
            _ => (Included, format!("        {line}")),
        }
    });
    let dynamic = random.rarely("ttl: 30|synchronous_mode: true|retry_timeout: '5'", "maximum_lag_on_failover: 1MB");
    Case { file: FILE.replace("<dcs>", dynamic), command: "patroni server.conf".into(), items }
}

/// `own` are the flags that the test's client needs.
pub(super) fn mysql(random: &mut Random, program: &str, own: &str) -> Case {
    const EXCLUDED: &str = "*dir *directory *directories *_file *_path *_index *_filename socket *address *_host *plugin* \
        init* ssl* tls_* admin_* user chroot daemonize memlock *large_pages log_error* log_basename relay_log* bootstrap help \
        version validate_config language *encrypt* log_tc* log_isam wsrep_* secure_* *read_only tc_heuristic_recover \
        innodb_buffer_pool_* innodb_*log_* innodb_page_size innodb_dedicated_server innodb_force_recovery innodb_undo_* \
        *_storage_engine lower_case_table_names max_connections general_log *expire_logs* group_replication* rpl_semi* \
        clone* validate_password* connection_control* keyring* mysqlx* rewriter* version_tokens* skip_grant_tables \
        default_time_zone innodb_ft_*_table replicate_* binlog_*_db \
        require_secure_transport sync_binlog silent_startup innodb";
    const SAMPLES: [&str; 13] = [
        "innodb_flush_log_at_trx_commit=0|1|2|ON",
        "innodb-flush-log-at-trx-commit=2",
        "sync_binlog=0|1|100|1k|1.5",
        "loose-sync-binlog=0|1",
        "log-bin=binlog|0",
        "skip-log-bin=1",
        "skip-sync-binlog=1|0",
        "default-storage-engine=InnoDB|MyISAM|myisam",
        "innodb_doublewrite=0|ON|off",
        "innodb_flush_method=O_DIRECT|nosync|fsync|quick",
        "general_log=1|OFF|yes",
        "max_allowed_packet=16M|1GB|1.5G|many",
        "sql_mode=|STRICT_ALL_TABLES,NO_AUTO_CREATE_USER|ANSI",
    ];
    let items = random.items(|random| {
        let place = random.choose(&[Main, Main, Main, Included, Flag]);
        let template = match place {
            Flag => "\"--<n>=<v>\"",
            _ => random.rarely(
                "<n> = <v>|<n>=<v>|\t<n> = \"<v>\" # it's\r|<n> = '<v>'",
                "NAME = <v>|<n>x = <v>|;<n> = <v>|<n> <v>|[client]\n<n> = <v>\n[Server]|[mysqld",
            ),
        };
        let heading = if place == Included { random.rarely("[mysqld]\n|[server]\n", "") } else { "" };
        (place, heading.to_owned() + &fill(template, random.setting(&mysql::OPTIONS, EXCLUDED, "on|off|1|0", &SAMPLES)))
    });
    let order = random.pick("<Main>!include more.conf\n|!include more.conf\n<Main>");
    let file = format!("[mysqld]\nsocket = socket\n{order}[client]\nport = 1\n");
    Case { file, command: format!("{program} --defaults-file=server.conf --datadir=${{PWD}}/data {own}<Flag>"), items }
}

pub(super) fn mongodb(random: &mut Random) -> Case {
    const EXCLUDED: &str = "--* storage.dbPath systemLog.* processManagement.* net.bindIp net.tls.* net.ssl.* security.* \
        *Socket* *.liveRestore* cloud.* *.configString storage.queryableBackupMode setParameter";
    const SAMPLES: [&str; 8] = [
        "replication.replSetName=rs0|a/b",
        "replication.replSetName=rs1",
        "storage.journal.enabled=true|false",
        "storage.engine=wiredTiger|inMemory",
        "storage.syncPeriodSecs=0|30|1.5",
        "storage.wiredTiger.engineConfig.cacheSizeGB=0.25|1|1G|0.1",
        "security.authorization=enabled|disabled",
        "net.port=27018|port",
    ];
    const FLAGS: &str = "--replSet rs2|--syncdelay=5|--quiet|--quiet=true|--auth|--nojournal|--wiredTigerCacheSizeGB 0.5|\
        --smallfiles|--oplogSize 10|-vv|--setParameter ttlMonitorEnabled=false|--port";
    let mut sections = BTreeSet::new();
    let mut items = random.items(|random| {
        let (name, value) = random.setting(&mongodb::OPTIONS, EXCLUDED, "true|false", &SAMPLES);
        let value = fill(random.rarely("<v>|\"<v>\"|<v> # note", "yes|[<v>]"), (String::new(), value));
        let nested = name.split('.').enumerate().map(|(depth, key)| format!("{}{key}:", "  ".repeat(depth)));
        match random.below(4) {
            0 => (Flag, random.pick(FLAGS).into()),
            1 => (Main, format!("{name}: {value}")),
            _ => (Main, format!("{} {value}", nested.collect::<Vec<_>>().join("\n"))),
        }
    });
    // YAML has one key for each section.
    items.retain(|(place, text)| *place == Flag || sections.insert(text.split([':', '.']).next().map(String::from)));
    let file = "net.unixDomainSocket.enabled: false\n<Main>".into();
    Case { file, command: "mongod --dbpath data --config server.conf<Flag>".into(), items }
}
