//! `duress validate` on inputs of several files: Compose projects, and units with drop-ins.

use crate::support::Workspace;

fn redis(flags: &str) -> String {
    format!(
        "services:\n  cache:\n    image: redis:7\n    volumes: ['data:/data']\n    \
         command: redis-server --appendfsync always {flags}\nvolumes: {{data: }}\n"
    )
}

#[test]
fn a_project_has_the_files_that_compose_would_read() {
    let here = Workspace::new();
    here.write("compose.yaml", &redis("--appendonly yes"));
    here.write("production.yaml", &redis("--appendonly no"));
    here.write("split.yaml", "include: [production.yaml]\n");
    here.json("validate split.yaml", 1);
    for (variables, code) in
        [("", 0), ("COMPOSE_FILE=compose.yaml:production.yaml", 1), ("COMPOSE_FILE=production.yaml:compose.yaml", 0)]
    {
        here.write(".env", variables);
        here.json("validate compose.yaml", code);
        here.json("validate .", code);
    }
    here.shell("rm .env; mv production.yaml docker-compose.override.yml");
    here.json("validate compose.yaml", 1);
}

#[test]
fn a_patch_changes_a_value_where_it_is_defined_and_shows_no_secret() {
    for (flags, variables, file) in [
        ("--appendonly ${LOG} --rdbcompression $OTHER", "OTHER=no\nLOG=no # note", ".env"),
        ("--appendonly ${LOG}", "BASE='no'\nLOG=$BASE", ".env"),
        ("$FLAGS", "FLAGS=\"--port 6379 --appendonly no\"", ".env"),
        ("--appendonly ${LOG:-no}", "", "compose.yaml"),
    ] {
        let here = Workspace::new();
        here.write("compose.yaml", &redis(flags));
        here.write(".env", &format!("{variables}\nDB_PASSWORD=hunter2\n"));
        here.json("validate compose.yaml --patch a.diff", 1);
        let diff = here.read("a.diff");
        assert!(diff.starts_with(&format!("--- a/{file}")) && !diff.contains("hunter2"), "{diff}");
        here.shell("git apply --unidiff-zero a.diff");
        here.json("validate compose.yaml", 0);
    }
}

#[test]
fn a_drop_in_applies_with_any_line_end_and_with_a_byte_order_mark() {
    let here = Workspace::new();
    let start = "ExecStart=/usr/bin/redis-server --dir /var/lib/redis --appendfsync always --appendonly";
    here.write("redis.service", &format!("[Service]\n{start} yes\n"));
    here.json("validate redis.service", 0);
    for (mark, end) in [("", "\n"), ("", "\r\n"), ("", "\r"), ("\u{feff}", "\r\n")] {
        let text = format!("{mark}[Service]\n# A note\nExecStart=\n{start} \\\n  no\n");
        here.write_program("redis.service.d/log.conf", &text.replace('\n', end));
        here.json("validate redis.service", 1);
    }
}
