//! Histories of transactions that are ordered only by their sessions.

use super::*;

#[test]
fn reads_session_formats() {
    let plume = import("valid/plume.txt");
    assert_eq!(plume.format, Format::Plume);
    let expected = ["0 Ok [[:w 1 5] [:w 2 6]]", "1 Ok [[:r 1 5] [:r 2 nil]]", "2 Fail [[:w 1 7]]", "0 Ok [[:r 1 5]]"];
    assert_eq!(transactions(&plume), expected);
    assert!(plume.operations.iter().all(|operation| operation.completed.is_none()));
    assert_eq!(plume.account.remarks.iter().map(|remark| remark.count).sum::<usize>(), 1);
    let sessions = import("valid/sessions.txt");
    assert_eq!(sessions.format, Format::Sessions);
    assert_eq!(transactions(&sessions), ["0 Ok [[:w 0 1] [:w 1 1]]", "0 Ok [[:r 0 1]]", "1 Ok [[:r 0 1] [:r 1 nil]]"]);
    for wrong in ["w(1,5,0,0)\nw(1,6,0)", "w 1 2\nw 1", "w 1 2\nr 1 99999999999999999999"] {
        let error = read(wrong.as_bytes(), &Options::default()).expect_err(wrong);
        assert_eq!(error.line, 2, "{error}");
    }
}

#[test]
fn writes_session_formats() {
    for name in ["valid/plume.txt", "valid/sessions.txt"] {
        let history = import(name);
        for format in [Format::Plume, Format::Sessions, Format::DbCop] {
            let mut text = Vec::new();
            let lost = write(&history, format, &mut text).unwrap();
            let again = read(&text, &Options::default()).unwrap_or_else(|e| panic!("{name} as {}: {e}", format.name()));
            let mut expected = transactions(&history);
            if lost.is_empty() {
                let mut found = transactions(&again);
                expected.sort();
                found.sort();
                assert_eq!(found, expected, "{name} as {}", format.name());
            } else {
                let aborted = (format, expected.len() - again.operations.len());
                assert_eq!(aborted, (Format::Sessions, 1), "{lost:?}");
            }
        }
    }
    // Operations other than register transactions are reported as losses.
    let lists = import("valid/elle-append.json");
    let lost = losses(&lists, Format::Plume);
    assert!(lost.iter().any(|loss| loss.grave && loss.count > 0), "{lost:?}");
    // The reverse conversion invents an order, and reports that.
    let mut text = Vec::new();
    let lost = write(&import("valid/plume.txt"), Format::Edn, &mut text).unwrap();
    assert_eq!(lost.iter().filter(|loss| loss.grave).map(|loss| loss.count).sum::<usize>(), 4, "{lost:?}");
    assert_eq!(read(&text, &Options::default()).unwrap().operations.len(), 4);
}

#[test]
fn logs_of_cobra_are_sessions() {
    let log = |steps: &[(u8, &[i64])]| {
        let mut bytes = Vec::new();
        for (kind, numbers) in steps {
            bytes.push(*kind);
            numbers.iter().for_each(|number| bytes.extend(number.to_be_bytes()));
        }
        bytes
    };
    let first = log(&[(b'S', &[7]), (b'W', &[41, -3, 9]), (b'C', &[7]), (b'S', &[8]), (b'W', &[42, -3, 9])]);
    let second = log(&[(b'S', &[9]), (b'R', &[7, 41, -3, 9]), (b'R', &[0xbebeebee, 0xbebeebee, 5, 0]), (b'C', &[9])]);
    let parse = |bytes: &[u8]| read(bytes, &Options::default()).unwrap();
    let both = duress_formats::merge(vec![("a".into(), parse(&first)), ("b".into(), parse(&second))]).unwrap();
    let expected = ["0 Ok [[:w -3 41]]", "0 Info [[:w -3 42]]", "1 Ok [[:r -3 41] [:r 5 nil]]"];
    assert_eq!(transactions(&both), expected);
    // Truncation at any offset must not panic.
    for end in 0..second.len() {
        let _ = read(&second[..end], &Options::default());
    }
}
