//! Bundles of synthetic run directories, from packing to unpacking.

use std::collections::BTreeMap;
use std::fs;
use std::fs::File;
use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use duress_secrets::{HostDetails, Mask};
use serde_json::json;
use serde_yaml::Value;
use zip::write::SimpleFileOptions;
use zip::{ZipArchive, ZipWriter};

use crate::archive::Contents;
use crate::collect::{Part, PartSource};
use crate::open::Archive;
use crate::places::Checkout;
use crate::tree::{FileScope, ProgramFiles, RunFacts};
use crate::{restore, unpack};

/// A project folder, and the bundle of a run in it.
struct Fixture {
    _temporary: tempfile::TempDir,
    root: PathBuf,
}

impl Fixture {
    /// Creates `files`, in which `ROOT` stands for the folder. Names in a `bin` folder are executable.
    fn new(files: &[(&str, &str)]) -> Fixture {
        let temporary = tempfile::tempdir().unwrap();
        let root = temporary.path().canonicalize().unwrap();
        for (name, text) in files {
            let path = root.join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, text.replace("ROOT", root.to_str().unwrap())).unwrap();
            fs::set_permissions(path, fs::Permissions::from_mode(if name.contains("bin/") { 0o755 } else { 0o644 }))
                .unwrap();
        }
        Fixture { _temporary: temporary, root }
    }

    /// Bundles `scenario` with `records`, and returns the text of every file in the bundle.
    fn pack(&self, scenario: &str, records: &[(&str, &str)]) -> BTreeMap<String, String> {
        let scenario = scenario.replace("ROOT", self.root.to_str().unwrap());
        let here = crate::checkout::here_of(&scenario).unwrap_or_else(|| self.root.clone());
        let checkout = Checkout { recorded: here.clone(), at_hand: here };
        let ProgramFiles { portable, layout, .. } =
            ProgramFiles::new(&scenario, &checkout, RunFacts::default(), FileScope::Project).unwrap();
        let machine = HostDetails { name: "read".into(), home: "/home/ada".into(), ..HostDetails::default() };
        let mask = Mask::for_bundle("", &portable.secrets, &machine);
        let records = [("scenario.yaml", "")].iter().chain(records);
        let parts =
            records.map(|(name, text)| Part { name: (*name).into(), from: PartSource::Text((*text).into()) }).collect();
        let contents = Contents {
            parts,
            portable: Some(portable),
            layout: Some(layout),
            fingerprint: None,
            mask,
            simulated: false,
            command: "duress replay bug.zip".into(),
            manifest: Default::default(),
        };
        contents.write(File::create(self.root.join("b.zip")).unwrap()).unwrap();
        let mut zip = ZipArchive::new(File::open(self.root.join("b.zip")).unwrap()).unwrap();
        let read = |index| {
            let mut file = zip.by_index(index).unwrap();
            let mut text = String::new();
            file.read_to_string(&mut text).unwrap();
            (file.name().unwrap().to_string(), text)
        };
        (0..contents.parts.len() + contents.portable.as_ref().unwrap().files.len() + 2).map(read).collect()
    }

    /// The scenario that `replay` would run.
    fn unpack(&self, variables: &[(&str, &str)]) -> Result<Value, String> {
        let mut archive = Archive::open(&self.root.join("b.zip")).map_err(|error| error.to_string())?;
        let yaml = archive.read("scenario.yaml", 1 << 20).unwrap();
        let environment =
            |name: &str| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| value.to_string());
        let unpacked = unpack::unpack(&mut archive, &yaml, &self.root.join("out"), &environment);
        let unpack::Unpacked { root, layout, scenario } = unpacked.map_err(|error| error.to_string())?;
        let moved = restore::move_into_bundle(serde_yaml::to_string(&scenario).unwrap(), &layout, &root);
        Ok(serde_yaml::from_str(&moved).unwrap())
    }
}

fn yaml(text: &str) -> Value {
    serde_yaml::from_str(text).unwrap()
}

#[test]
fn credentials_leave_every_file_and_return_from_the_environment() {
    let scenario = r#"
target:
  command: [redis-server, --requirepass, "hidden'1 <x>", "{here}/db.conf"]
  environment: {DB_PASSWORD: 'hidden"2', AUTH_MODE: read, DB: "postgres://me:hidden3@{n1}/db"}
  here: ROOT
  client:
    login: AUTH me "hidden'1 <x>"
    http: {read: {request: "GET /{key}", headers: {Authorization: Bearer hidden4}}}
"#;
    let fixture = Fixture::new(&[("db.conf", "port 1\nmasterauth hidden5\n")]);
    let records = [
        ("history.jsonl", "{\"type\":\"fail\",\"f\":\"read\",\"error\":\"bad hidden\\\"2\"}\n{\"error\":\"hidden3"),
        ("run.json", "{\n  \"incidents\": [\"hidden4 in /home/ada/x\"]\n}\n"),
        ("nodes/n1/log", "got hidden5, then password=hidden6\n"),
        (
            "report.html",
            "<p>hidden&#39;1 &lt;x&gt;</p><pre>name: a\ntarget: hidden</pre><script type=\"application/json\">[\"hidden3\"]</script>",
        ),
    ];
    let files = fixture.pack(scenario, &records);
    assert_eq!(files.iter().find(|(_, text)| text.contains("hidden") || text.contains("/home/ada")), None);
    let first = files["history.jsonl"].lines().next().unwrap();
    assert_eq!(first, r#"{"type":"fail","f":"read","error":"bad __MASKED_DB_PASSWORD__"}"#);

    let variables = [
        ("DB_PASSWORD", "hidden\"2"),
        ("DURESS_SECRET_REQUIREPASS", "hidden'1 <x>"),
        ("DURESS_SECRET_URL_PASSWORD", "hidden3"),
        ("DURESS_SECRET_AUTHORIZATION", "hidden4"),
        ("DURESS_SECRET_MASTERAUTH", "hidden5"),
    ];
    let error = fixture.unpack(&variables[..3]).unwrap_err();
    assert!(error.contains("variables: DURESS_SECRET_AUTHORIZATION, DURESS_SECRET_MASTERAUTH."), "{error}");
    assert!(!fixture.root.join("out").exists());
    let restored = fixture.unpack(&variables).unwrap();
    let here = restored["target"]["here"].as_str().unwrap();
    assert_eq!(restored, yaml(&scenario.replace("ROOT", here)));
    assert_eq!(fs::read_to_string(format!("{here}/db.conf")).unwrap(), "port 1\nmasterauth hidden5\n");
}

#[test]
fn a_password_that_is_an_ordinary_word_is_masked_only_as_a_password() {
    let scenario =
        "target: {command: [postgres], environment: {PGPASSWORD: postgres, TOKEN: read, PIN_SECRET: '123456'},
        client: {login: guest guest, amqp: {read: get x}}}";
    let history = "{\"time\":123456,\"f\":\"read\",\"value\":[[\"read\",\"x\",123456]]}\n";
    let files = Fixture::new(&[]).pack(scenario, &[("history.jsonl", history)]);
    assert_eq!(files["history.jsonl"], history);
    let masked = "target: {command: [postgres], environment: {PGPASSWORD: __MASKED_PGPASSWORD__, TOKEN: __MASKED_TOKEN__,
        PIN_SECRET: __MASKED_PIN_SECRET__}, client: {login: guest __MASKED_DURESS_SECRET_LOGIN__, amqp: {read: get x}}}";
    assert_eq!(yaml(&files["scenario.yaml"]), yaml(masked));
}

#[test]
fn every_kind_of_login_loses_its_password() {
    for (protocol, login, masked) in [
        ("redis", "auth pw", "auth X"),
        ("redis", "HELLO 3 AUTH me pw", "HELLO 3 AUTH me X"),
        ("redis", "SELECT 1", "SELECT 1"),
        ("mysql", "user=me password=a'b,c; database=test", "user=me password=X database=test"),
        ("nats", "pw", "X"),
        ("amqp", "me pw", "me X"),
    ] {
        let scenario = |login: &str| json!({ "target": { "client": { "login": login, protocol: { "read": "x" } } } });
        let files = Fixture::new(&[]).pack(&scenario(login).to_string(), &[]);
        let expected = scenario(&masked.replace('X', "__MASKED_DURESS_SECRET_LOGIN__"));
        assert_eq!(yaml(&files["scenario.yaml"]), yaml(&expected.to_string()), "{login}");
    }
}

#[test]
fn a_file_full_of_credentials_is_left_out() {
    let accounts: String = (0..500).map(|number| format!("password=hidden{number}\n")).collect();
    let fixture = Fixture::new(&[("accounts", &accounts)]);
    let files = fixture.pack("target: {here: ROOT, command: [db, '{here}/accounts']}", &[]);
    assert!(files.keys().eq(["layout.json", "manifest.json", "scenario.yaml"]));
}

#[test]
fn a_compose_project_keeps_its_escaping_mounts_and_secrets() {
    let scenario = "target:
  here: ROOT
  file: |
    services:
      db: {environment: {PASSWORD: hidden$$1}, volumes: [{source: ROOT/conf, target: /etc/db}]}
    secrets: {a: {content: hidden2}, b: {file: ROOT/b.txt}}
";
    let fixture = Fixture::new(&[("conf/db.ini", "x=1"), ("conf/.git/HEAD", ""), ("b.txt", "hidden 3\n")]);
    let files = fixture.pack(scenario, &[]);
    assert!(files.keys().eq([
        "files/project/b.txt",
        "files/project/conf/db.ini",
        "layout.json",
        "manifest.json",
        "scenario.yaml"
    ]));
    assert_eq!(files.iter().find(|(_, text)| text.contains("hidden")), None);
    let variables = [("PASSWORD", "hidden$1"), ("DURESS_SECRET_A", "hidden2"), ("DURESS_SECRET_B_TXT", "hidden 3")];
    let restored = fixture.unpack(&variables).unwrap();
    let expected = yaml(&scenario.replace("ROOT", restored["target"]["here"].as_str().unwrap()));
    let project = |scenario: &Value| yaml(scenario["target"]["file"].as_str().unwrap());
    assert_eq!(project(&restored), project(&expected));
}

#[test]
fn project_files_are_packed_and_installed_programs_keep_their_paths() {
    let fixture = Fixture::new(&[
        ("app/test/my client.py", "from wire import connect\npassword = args.password\n"),
        ("app/test/wire.py", ""),
        ("app/test/unrelated.py", ""),
        ("app/bin/start", "#!/bin/sh"),
        ("home/bin/server", "#!/bin/sh"),
        ("shared/db.conf", "include more.conf"),
        ("shared/more.conf", ""),
    ]);
    std::os::unix::fs::symlink("/bin/sh", fixture.root.join("app/test/shell")).unwrap();
    let git = |arguments: &[&str]| {
        assert!(Command::new("git").current_dir(fixture.root.join("app")).args(arguments).status().unwrap().success());
    };
    git(&["init", "-q"]);
    git(&["add", "test/wire.py"]);
    let scenario = r#"target: {here: ROOT/app/test, command:
        [ROOT/home/bin/server, "{here}/my client.py", "{here}/../bin/start x", --config=ROOT/shared/db.conf, "{here}/shell"]}"#;
    let files = fixture.pack(scenario, &[]);
    let packed: Vec<&str> = files.keys().filter_map(|name| name.strip_prefix("files/")).collect();
    assert_eq!(packed, ["other-1/db.conf", "project/bin/start", "project/test/my client.py", "project/test/wire.py"]);
    assert!(files["files/project/test/my client.py"].contains("args.password"));
    let restored = fixture.unpack(&[]).unwrap();
    let word = |index: usize| restored["target"]["command"][index].as_str().unwrap();
    let here = Path::new(restored["target"]["here"].as_str().unwrap());
    assert_eq!(Path::new(word(0)), fixture.root.join("home/bin/server"));
    assert_eq!(here.join("shell").read_link().unwrap(), Path::new("/bin/sh"));
    assert_ne!(here.join("../bin/start").metadata().unwrap().permissions().mode() & 0o100, 0);
    let config = Path::new(word(3).strip_prefix("--config=").unwrap());
    assert!(config.starts_with(fixture.root.join("out")) && config.is_file());
}

#[test]
fn a_received_bundle_cannot_write_outside_its_directory() {
    let fixture = Fixture::new(&[]);
    for (name, here) in
        [("files/../../../escaped", "files/project"), ("files/a", "files/../../../escaped"), ("files/a", "/")]
    {
        let mut zip = ZipWriter::new(File::create(fixture.root.join("b.zip")).unwrap());
        let manifest = json!({ "format": 2, "files": { name: {} } }).to_string();
        for (name, text) in
            [("manifest.json", manifest), ("scenario.yaml", format!("target: {{here: {here}}}")), (name, "x".into())]
        {
            zip.start_file(name, SimpleFileOptions::default()).unwrap();
            zip.write_all(text.as_bytes()).unwrap();
        }
        zip.finish().unwrap();
        assert!(fixture.unpack(&[]).unwrap_err().contains("outside the bundle"), "{name} {here}");
        assert!(!fixture.root.join("escaped").exists());
        let mut archive = Archive::open(&fixture.root.join("b.zip")).unwrap();
        assert!(archive.read("manifest.json", 10).unwrap_err().to_string().contains("longer than 10 bytes"));
    }
}

#[test]
fn the_links_of_a_received_bundle_lead_no_write_outside_its_directory() {
    let fixture = Fixture::new(&[("outside/kept", "mine")]);
    let entry = |kind: serde_json::Value| {
        let mut entry = json!({"mode": 0, "modified": [0, 0]});
        entry.as_object_mut().unwrap().extend(kind.as_object().unwrap().clone());
        entry
    };
    let link = entry(json!({"kind": "link", "target": fixture.root.join("outside")}));
    for inner in [json!({"kind": "directory"}), json!({"kind": "file"}), json!({"kind": "link", "target": "x"})] {
        let entries = json!({"files/a": link, "files/a/kept": entry(inner.clone()), "files/a/new": entry(inner)});
        let mut zip = ZipWriter::new(File::create(fixture.root.join("b.zip")).unwrap());
        let manifest = json!({"format": 3, "files": {"layout.json": {}}});
        let layout = json!({"entries": entries});
        for (name, text) in [("manifest.json", manifest), ("scenario.yaml", json!({})), ("layout.json", layout)] {
            zip.start_file(name, SimpleFileOptions::default()).unwrap();
            zip.write_all(text.to_string().as_bytes()).unwrap();
        }
        zip.finish().unwrap();
        assert!(fixture.unpack(&[]).unwrap_err().contains("cannot unpack"));
        assert_eq!(fs::read_dir(fixture.root.join("outside")).unwrap().count(), 1);
        assert_eq!(fixture.root.join("outside/kept").metadata().unwrap().permissions().mode() & 0o777, 0o644);
    }
}

#[test]
fn the_manifest_has_standard_checksums_and_an_edited_file_is_refused() {
    let fixture = Fixture::new(&[]);
    let mut files = fixture.pack("target: {here: ROOT, command: [db]}", &[("duress.log", "abc"), ("nodes/n1/log", "")]);
    let manifest: serde_json::Value = serde_json::from_str(&files["manifest.json"]).unwrap();
    // The test vectors of FIPS 180-2, appendix B.1, and of xxHash's sanity check.
    let sha256 = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
    assert_eq!(manifest["files"]["duress.log"]["sha256"], sha256);
    assert_eq!(manifest["files"]["nodes/n1/log"]["xxh3"], "2d06800538d394c2");
    let path = fixture.root.join("b.zip");
    assert!(crate::open(&path).is_ok());

    files.insert("duress.log".into(), "abd".into());
    let mut zip = ZipWriter::new(File::create(&path).unwrap());
    for (name, text) in files {
        zip.start_file(name, SimpleFileOptions::default()).unwrap();
        zip.write_all(text.as_bytes()).unwrap();
    }
    zip.finish().unwrap();
    let error = crate::open(&path).err().unwrap().to_string();
    assert!(error.contains(r#""duress.log": its SHA-256 checksum differs"#), "{error}");
}

#[test]
fn a_trace_masks_credentials_in_binary_payloads() {
    let fixture = Fixture::new(&[("db.conf", "masterauth hidden5\n")]);
    let scenario = "target: {here: ROOT, command: [db, '{here}/db.conf'], client: {login: AUTH hidden1}}";
    let mask = Mask::for_scenario(&scenario.replace("ROOT", fixture.root.to_str().unwrap()));
    let expected = b"$7\r\n__MASKED_DURESS_SECRET_LOGIN__\r\n\xff\0__MASKED_DURESS_SECRET_MASTERAUTH__\0";
    assert_eq!(
        mask.bytes(b"$7\r\nhidden1\r\n\xff\0hidden5\0").escape_ascii().to_string(),
        expected.escape_ascii().to_string()
    );
}
