//! Generated chains get the same answer from the verifier as from `openssl verify`.
//!
//! `DURESS_CHAINS` sets their number. The manual lists the deliberate differences, which the generator leaves out.

use std::path::Path;
use std::process::{Command, Output};

use duress_core::seed::Seed;
use duress_testkit::requires;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};

use super::verifier::Verifier;

/// Each extension with its values, and how many of 100 servers and issuers have it.
const EXTENSIONS: &[(&str, &str, [u64; 2])] = &[
    ("basicConstraints", "CA:TRUE CA:TRUE CA:TRUE CA:TRUE CA:TRUE,pathlen:0 CA:TRUE,pathlen:1 CA:FALSE", [30, 92]),
    ("keyUsage", "keyCertSign,digitalSignature keyCertSign,keyEncipherment keyCertSign keyAgreement", [30, 30]),
    ("extendedKeyUsage", "serverAuth serverAuth,clientAuth clientAuth msSGC", [25, 10]),
    ("nsCertType", "server client sslCA server,sslCA", [8, 8]),
    (
        "subjectAltName",
        "DNS:n1.db.test DNS:N1.DB.test,IP:10.0.0.1 DNS:*.db.test DNS:n*.db.test DNS:n1.db.test,DNS:n1.mydb.test \
         IP:10.1.0.1 IP:::1 email:me@db.test URI:spiffe://n1.db.test/a DNS:*.test,DNS:n1.db.test dirName:ours",
        [65, 10],
    ),
    (
        "nameConstraints",
        "permitted;DNS:db.test permitted;DNS:.db.test permitted;DNS:corp.example excluded;DNS:n1.db.test \
         permitted;DNS:test,excluded;DNS:mydb.test permitted;IP:10.0.0.0/255.255.0.0 excluded;IP:10.0.0.0/255.0.0.0 \
         permitted;email:db.test permitted;email:.db.test excluded;email:me@db.test permitted;URI:.db.test \
         permitted;URI:db.test permitted;dirName:ours excluded;dirName:theirs",
        [3, 40],
    ),
    ("certificatePolicies", "1.2.3.4 anyPolicy", [10, 10]),
    ("policyConstraints", "requireExplicitPolicy:0 inhibitPolicyMapping:1", [3, 10]),
    ("policyMappings", "1.2.3.4:1.2.3.5", [3, 10]),
    ("inhibitAnyPolicy", "0", [3, 10]),
    ("crlDistributionPoints", "URI:file:///crl", [5, 5]),
    ("issuerAltName", "DNS:ca.test", [3, 3]),
    ("noCheck", "ignored", [3, 3]),
    ("1.2.3.4", "DER:0500", [3, 3]),
];
const SUBJECTS: [&str; 6] = [
    "/O=Ours/CN=n1.db.test",
    "/O=OURS/CN=n1.db.test/emailAddress=me@db.test",
    "/O=Theirs/CN=n1.db.test",
    "/CN=n1",
    "/O=Ours/CN=*.db.test",
    "/O=Ours/CN=a server",
];
const NAMES: [Option<&str>; 6] = [None, None, Some("n1.db.test"), Some("n1.db.test"), Some("n1"), Some("10.0.0.1")];
const MAX_LENGTH: u64 = 4;

#[derive(Clone, Debug)]
struct Template {
    subject: String,
    extensions: Vec<String>,
    is_expired: bool,
}

/// A chain from its root to the server's certificate.
#[derive(Clone, Debug)]
struct Chain {
    templates: Vec<Template>,
    /// The index of the certificate in `ca`.
    trusted: usize,
    name: Option<&'static str>,
}

fn generate(seed: Seed) -> Chain {
    let length = 1 + seed.decide(&[0]).below(MAX_LENGTH);
    let trusted = if seed.decide(&[1]).chance(0.8) { 0 } else { seed.decide(&[2]).below(length) };
    let template = |level: u64| {
        let is_issuer = level + 1 < length;
        let decide = |topic, detail| seed.decide(&[level, topic, detail]);
        let extension = |(topic, (name, values, shares)): (u64, &(&str, &str, [u64; 2]))| {
            let value = *decide(topic, 0).pick(&values.split_whitespace().collect::<Vec<_>>())?;
            let critical = if decide(topic, 1).chance(0.5) { "critical," } else { "" };
            (decide(topic, 2).below(100) < shares[usize::from(is_issuer)]).then(|| format!("{name}={critical}{value}"))
        };
        let subject = match is_issuer {
            // An issuer may repeat the name of its own issuer, as after a change of keys.
            true => format!("/O=Ours/CN=ca{}", level + u64::from(decide(0, 0).chance(0.1))),
            false => decide(0, 0).pick(&SUBJECTS).unwrap().to_string(),
        };
        let extensions = (1..).zip(EXTENSIONS).filter_map(extension).collect();
        Template { subject, extensions, is_expired: level != trusted && decide(0, 1).chance(0.03) }
    };
    let name = *seed.decide(&[3]).pick(&NAMES).unwrap();
    Chain { templates: (0..length).map(template).collect(), trusted: trusted as usize, name }
}

fn openssl(folder: &Path, words: &str, last: &str) -> Output {
    Command::new("openssl").args(words.split_whitespace()).arg(last).current_dir(folder).output().unwrap()
}

impl Chain {
    fn issue(&self, folder: &Path) -> Vec<CertificateDer<'static>> {
        let issue = |(level, Template { subject, extensions, is_expired }): (usize, &Template)| {
            std::fs::write(folder.join("extensions"), extensions.join("\n") + "\n[ours]\nO=ours\n[theirs]\nO=theirs")
                .unwrap();
            let signer = match level.checked_sub(1) {
                None => "-key 0.key".into(),
                Some(issuer) => format!("-force_pubkey {level}.public -CA {issuer}.pem -CAkey {issuer}.key"),
            };
            let file = if extensions.is_empty() { "" } else { "-extfile extensions" };
            let days = 1 - 2 * i32::from(*is_expired);
            let made =
                openssl(folder, &format!("x509 -new {signer} {file} -days {days} -out {level}.pem -subj"), subject);
            assert!(made.status.success(), "{self:?}: {made:?}");
            CertificateDer::from_pem_file(folder.join(format!("{level}.pem"))).unwrap()
        };
        self.templates.iter().enumerate().map(issue).collect()
    }

    fn verify(&self, certificates: &[CertificateDer<'static>]) -> Result<(), rustls::Error> {
        let verifier = Verifier { trusted: vec![certificates[self.trusted].clone()], check_name: self.name.is_some() };
        let (server, issuers) = certificates[self.trusted..].split_last().unwrap();
        let name = ServerName::try_from(self.name.unwrap_or("any")).unwrap();
        verifier.verify_server_cert(server, issuers, &name, &[], UnixTime::now()).map(drop)
    }

    /// Whether both accept the chain, or their answers if those differ.
    fn compare(&self, folder: &Path) -> Result<bool, String> {
        let ours = self.verify(&self.issue(folder));
        let last = self.templates.len() - 1;
        let mut words = format!("verify -purpose sslserver -partial_chain -trusted {}.pem", self.trusted);
        words.extend((self.trusted + 1..last).map(|level| format!(" -untrusted {level}.pem")));
        words.extend(
            self.name.map(|name| format!(" -verify_{} {name}", if name.starts_with('n') { "hostname" } else { "ip" })),
        );
        let theirs = openssl(folder, &words, &format!("{last}.pem"));
        let answers = || format!("ours: {ours:?}\nOpenSSL: {}", String::from_utf8_lossy(&theirs.stderr));
        if ours.is_ok() == theirs.status.success() { Ok(ours.is_ok()) } else { Err(answers()) }
    }

    /// Removes the extensions that a difference does not need.
    fn shrink(mut self, folder: &Path) -> Chain {
        for level in 0..self.templates.len() {
            for at in (0..self.templates[level].extensions.len()).rev() {
                let mut smaller = self.clone();
                smaller.templates[level].extensions.remove(at);
                if smaller.compare(folder).is_err() {
                    self = smaller;
                }
            }
        }
        self
    }
}

/// A folder with a key for each level, and the chains to test.
fn set_up() -> (tempfile::TempDir, impl Iterator<Item = Chain>) {
    let folder = tempfile::tempdir().unwrap();
    for level in 0..MAX_LENGTH {
        openssl(folder.path(), "genpkey -algorithm ed25519 -out", &format!("{level}.key"));
        openssl(folder.path(), &format!("pkey -in {level}.key -pubout -out"), &format!("{level}.public"));
    }
    (folder, (0..std::env::var("DURESS_CHAINS").map_or(200, |count| count.parse().unwrap())).map(Seed).map(generate))
}

#[requires("openssl")]
#[test]
fn the_verifier_agrees_with_openssl() {
    let (folder, chains) = set_up();
    let mut counts = [0; 2];
    let mut differences = Vec::new();
    for chain in chains {
        match chain.compare(folder.path()) {
            Ok(is_accepted) => counts[usize::from(is_accepted)] += 1,
            Err(_) => differences.push(chain),
        }
    }
    for chain in differences.iter().take(10).map(|chain| chain.clone().shrink(folder.path())) {
        println!("{chain:?}\n{}", chain.compare(folder.path()).unwrap_err());
    }
    println!("both refuse {} chains, and both accept {}", counts[0], counts[1]);
    assert_eq!(differences.len(), 0);
    assert!(counts.iter().all(|count| *count > 30));
}

#[requires("openssl")]
#[test]
fn a_chain_with_a_changed_byte_is_refused() {
    let (folder, chains) = set_up();
    let signed = chains.filter(|chain| chain.trusted + 2 == chain.templates.len());
    for chain in signed.filter(|chain| chain.compare(folder.path()) == Ok(true)).take(2) {
        let mut certificates = chain.issue(folder.path());
        let original = certificates[chain.trusted + 1].to_vec();
        for at in 0..original.len() {
            let mut changed = original.clone();
            changed[at] ^= 1 << (at % 8);
            certificates[chain.trusted + 1] = changed.into();
            assert!(chain.verify(&certificates).is_err(), "byte {at} of {chain:?}");
        }
    }
}
