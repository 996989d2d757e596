//! Cuts messages at every position before they are masked, as the controller and the checkers do.

use duress_core::text::{CUT_MARK, shorten};

use super::*;
use crate::secrets::Secret;

fn mask_of(value: &str) -> Mask {
    let mut secrets = Secrets::default();
    secrets.push(Secret::named("KEY".into(), value.into()));
    Mask::new(&[&secrets], &HostDetails::default())
}

/// The part of a masked message that is neither its `public` text nor a replacement.
fn leaked(mask: &Mask, message: &str, public: &str) -> String {
    mask.text(message).0.replacen(public, "", 1).replace(&token("KEY"), "").replace(HIDDEN, "").replace(CUT_MARK, "")
}

#[test]
fn no_cut_shows_a_part_of_a_known_secret() {
    for (value, spelling) in [
        ("sk7Qw2Lm9Xc4Vb8N", "sk7Qw2Lm9Xc4Vb8N"),
        ("/k7Qw2Lm9Xc4+Vb8N=", "/k7Qw2Lm9Xc4+Vb8N="),
        ("admin-of-production-7", "admin-of-production-7"),
        ("correct horse battery", "correct horse battery"),
        ("p@ss wörd!x", "p%40ss%20w%C3%B6rd%21x"),
        ("heron", "heron"),
    ] {
        let mask = mask_of(value);
        let message = format!("refused [{spelling}");
        for length in "refused [".len()..message.chars().count() {
            let start = shorten(&message, length);
            assert_eq!(leaked(&mask, &start, "refused ["), "", "{start}");
        }
        for (at, _) in value.char_indices() {
            let end = format!("{CUT_MARK}{}] is refused", &value[at..]);
            assert_eq!(leaked(&mask, &end, "] is refused"), "", "{end}");
        }
    }
}

#[test]
fn no_cut_shows_a_part_of_a_credential_that_only_its_position_reveals() {
    let mask = Mask::new(&[], &HostDetails::default());
    for (public, credential, rest) in [
        ("cannot reach postgres://app:", "unlisted77", "@db/shop"),
        ("got {\"password\": \"", "unlisted phrase", "\"}"),
        ("ALTER USER app PASSWORD '", "unlisted77", "';"),
        ("got password=", "unlisted77", " again"),
        ("got -----BEGIN PRIVATE KEY-----", "\\nMIIEvQIBADAN", "\\n-----END PRIVATE KEY-----"),
    ] {
        let message = [public, credential, rest].concat();
        for length in public.len() + 1..=public.len() + credential.len() {
            let start = shorten(&message, length);
            let masked = mask.text(&start).0;
            let visible = masked.trim_end_matches(CUT_MARK).strip_suffix(HIDDEN);
            assert!(visible.is_some_and(|visible| public.starts_with(visible)), "{masked}");
        }
    }
    for address in ["http://db:5432…", "http://[::1]:80…", "mongodb://a:1,b:2…"] {
        assert_eq!(mask.text(address).0, address);
    }
}

#[test]
fn a_signature_keeps_no_word_of_a_secret() {
    let mask = mask_of("horse staple/9");
    let sentences = ["n1, line 4: panic: refused horse%20staple%2F9 of redis://:unlisted@db"];
    assert_eq!(
        mask.signature("refused horse of redis unlisted db at main.go:7", &sentences),
        "refused of redis db at main.go:7"
    );
    assert_eq!(mask.signature("horse is lost", &["the horse is lost"]), "horse is lost");
}
