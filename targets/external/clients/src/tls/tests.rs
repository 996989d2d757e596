//! Handshakes with `openssl s_server`, for certificates of X.509 version 1.

use std::process::Command;

use duress_testkit::requires;

use crate::config::TlsOptions;
use crate::test_servers::{Server, block_on};

/// `impostor.pem` has the subject of `ca.pem`, and another key. OpenSSL 3.2 creates version 1 only on request.
const CERTIFICATES: &str = "
    ec='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
    for ca in ca impostor; do openssl req -x509 $ec -subj /CN=ca -keyout $ca.key -out $ca.pem; done
    openssl req $ec -subj /O=test/CN=db.test -keyout key.pem -out request.pem
    sign='openssl req -in request.pem -CA ca.pem -CAkey ca.key -x509v1'
    $sign -out cert.pem || sign='openssl x509 -req -in request.pem -CA ca.pem -CAkey ca.key'
    $sign -out cert.pem
    openssl x509 -in cert.pem -text | grep -q 'Version: 1'";

#[requires("openssl")]
#[test]
fn a_version_1_certificate_is_verified() {
    let folder = tempfile::tempdir().unwrap();
    let made = Command::new("sh").args(["-ec", CERTIFICATES]).current_dir(&folder).output().unwrap();
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    let path = |name: &str| folder.path().join(name).to_string_lossy().into_owned();
    for version in ["-tls1_2", "-tls1_3"] {
        let server = Server::start(|port| {
            let mut command = Command::new("openssl");
            command.args(["s_server", "-www", version, "-accept", &format!("127.0.0.1:{port}")]).current_dir(&folder);
            command.args(["-cert", "cert.pem", "-key", "key.pem", "-CAfile", "ca.pem", "-Verify", "1"]);
            command
        });
        for (ca, name, problem) in [
            ("ca.pem", "db.test", None),
            ("cert.pem", "db.test", None),
            ("impostor.pem", "db.test", Some("UnknownIssuer")),
            ("ca.pem", "other.test", Some("NotValidForName")),
        ] {
            let identity = Some((path("cert.pem"), path("key.pem")));
            let tls = Some(TlsOptions { ca: Some(path(ca)), identity, names: vec![name.into()] });
            let connected = block_on(crate::Server { address: server.address, node: 0, tls }.stream());
            let error = connected.err().map(|error| error.to_string());
            assert_eq!(
                error.as_deref().and_then(|error| error.rsplit(' ').next()),
                problem,
                "{version} {ca}: {error:?}"
            );
        }
    }
}
