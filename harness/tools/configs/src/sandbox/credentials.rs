//! Substitutes for the user's secrets, names and certificates.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::{DeployError, Programs};

/// The files that [`add_certificates`] creates on each node.
pub(super) const CA: &str = "{files}/ca.pem";
pub(super) const CERTIFICATE: &str = "{files}/cert.pem";
pub(super) const KEY: &str = "{files}/key.pem";
pub(super) const KEY_STORE: &str = "{files}/keystore.pem";

/// Numbers the texts of one deployment in order of appearance. Equal texts get equal substitutes, and different texts
/// different ones. A substitute reveals nothing else about its text.
#[derive(Default)]
pub(crate) struct Substitutes(BTreeMap<(&'static str, String), usize>);

impl Substitutes {
    /// The substitute for a name of some kind, such as `user`.
    pub(crate) fn name(&mut self, kind: &'static str, text: &str) -> String {
        let next = self.0.len() + 1;
        format!("{kind}-{}", self.0.entry((kind, text.into())).or_insert(next))
    }

    /// The substitute for a password. An empty password means none, and stays empty.
    pub(crate) fn password(&mut self, text: &str) -> String {
        if text.is_empty() { String::new() } else { self.name("secret", &sha256(text)) }
    }

    /// The SHA-256 hash of the substitute for the password with this hash.
    pub(super) fn password_hash(&mut self, hash: &str) -> String {
        let is_hash = hash.len() == 64 && hash.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        if is_hash { sha256(&self.name("secret", hash)) } else { "malformed".into() }
    }
}

pub(super) fn sha256(text: &str) -> String {
    Sha256::digest(text).iter().flat_map(|byte| [byte >> 4, byte & 15]).flat_map(hex_digit).collect()
}

fn hex_digit(value: u8) -> Option<char> {
    char::from_digit(value.into(), 16)
}

/// Makes each node of a target or group create its certificate before its first start.
pub(super) fn add_certificates(target: &mut Value, programs: &Programs) -> Result<(), DeployError> {
    let openssl = programs.find("openssl", "install the openssl package, which creates the certificates for TLS")?;
    target["files"]["certificates.sh"] = include_str!("certificates.sh").into();
    let mut steps = target["prepare"].as_array().cloned().unwrap_or_default();
    steps.push(json!({"run": ["sh", "{files}/certificates.sh", openssl, "{files}", "{address}"]}));
    target["prepare"] = steps.into();
    Ok(())
}
