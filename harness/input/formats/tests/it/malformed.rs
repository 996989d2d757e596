//! Malformed and oversized input is refused with its location.

use super::*;

#[test]
fn size_is_limited() {
    let options = Options { max_bytes: 10, ..Options::default() };
    for error in [read(&[b' '; 11], &options), read_from(&[b' '; 11][..], &options)] {
        assert!(error.unwrap_err().message.contains("longer than 10 bytes"));
    }
}

#[test]
fn deep_nesting_and_giant_numbers_are_refused() {
    for open in ["[", "(", "{", "#{", "#a ", "#_", "[#_"] {
        let text = open.repeat(1 << 20);
        let error = value(&text).unwrap_err();
        assert_eq!(error.0, 2, "{open}: {error:?}");
        assert!(error.2.contains("deep"), "{open}: {error:?}");
    }
    let error = value(&"9".repeat(1 << 20)).unwrap_err();
    assert_eq!((error.0, error.1), (2, 1));
    let deepest = format!("{}{}", "[".repeat(128), "]".repeat(128));
    assert!(value(&deepest).is_ok());
}

/// Every malformed file is rejected with a location and a message.
#[test]
fn hostile_files_are_refused_where_they_are_wrong() {
    let mut found = String::new();
    let directory = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/data/hostile");
    let mut names: Vec<String> =
        std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    assert!(names.len() >= 60, "the corpus is missing");
    for name in names {
        let bytes = corpus(&format!("hostile/{name}"));
        // The extension says the format: a log cut to nothing can't be detected.
        let format = [(".log", Format::JepsenLog), (".json", Format::Json), (".jsonl", Format::JsonLines)]
            .into_iter()
            .find_map(|(extension, format)| name.ends_with(extension).then_some(format));
        let error = read(&bytes, &Options { format, ..Options::default() }).expect_err(&name);
        writeln!(found, "{name}: {error}").unwrap();
    }
    insta::assert_snapshot!(found);
}
