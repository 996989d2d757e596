//! Handshakes with real servers, for the certificates that test clusters use.

use std::path::Path;
use std::process::Command;

use duress_testkit::requires;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt};

use crate::config::TlsOptions;
use crate::test_servers::{Server, block_on};

/// Creates `NAME.key`, and `NAME.pem` with the chain. Without extensions, `sign` creates version 1.
const CERTIFICATES: &str = r#"
    key() { name=$1; shift; openssl genpkey -algorithm "$@" -out $name.key; }
    ec() { key $1 EC -pkeyopt ec_paramgen_curve:${2:-P-256}; }
    root() { name=$1; shift; openssl req -x509 -key $name.key -subj /CN=$name -out $name.pem "$@"; }
    # OpenSSL 3.2 creates version 1 only on request.
    v1=$(openssl req -help 2>&1 | grep -o -e -x509v1 || true)
    sign() {
        name=$1 ca=$2 extensions=$3; shift 3
        [ -f $name.key ] || ec $name
        echo "$extensions" | tr ' ' '\n' > extensions
        if [ -n "$extensions" ]; then set -- x509 -req -extfile extensions "$@"
        elif [ -n "$v1" ]; then set -- req -x509v1 -config /dev/null "$@"
        else set -- x509 -req "$@"; fi
        openssl req -new -key $name.key -subj /O=test/CN=$name.test | openssl "$@" -in /dev/stdin -CA $ca.pem -CAkey $ca.key -out $name.pem
        cat $ca.pem >> $name.pem
    }
    traditional() { openssl pkey -in $1.key -traditional -out old; mv old $1.key; }
    names=subjectAltName=DNS:db.test,DNS:*.nodes.test,IP:10.0.0.1 authority=basicConstraints=critical,CA:TRUE

    ec ca; root ca; ec impostor; root impostor -subj /CN=ca
    ec p384 P-384; root p384; ec p521 P-521; root p521; key ed25519 ed25519; root ed25519
    key rsa RSA; root rsa; traditional rsa; key pss RSA-PSS; root pss
    key rsa1024 RSA -pkeyopt rsa_keygen_bits:1024; root rsa1024; key rsa768 RSA -pkeyopt rsa_keygen_bits:768; root rsa768
    ec sec1 P-521; root sec1; traditional sec1
    sign v1 ca ''; openssl x509 -in v1.pem -text | grep -q 'Version: 1'; traditional v1
    sign san ca $names; sign marked ca $authority; sign expired ca $names -days -1
    sign client-only ca extendedKeyUsage=clientAuth; sign critical ca 1.2.3.4=critical,DER:0500
    for ca in ca p384 p521 ed25519 rsa pss; do sign by-$ca $ca $names $([ $ca = ed25519 ] || echo -sha512); done
    sign middle ca $authority,pathlen:0; sign chained middle ''; sign forged san $names
    sign lower middle $authority; sign too-deep lower $names
    sign old ca $authority -days -1; sign by-old old $names
    sign narrow ca "$authority nameConstraints=critical,permitted;DNS:nodes.test"
    sign inside narrow subjectAltName=DNS:n1.nodes.test; sign outside narrow $names
    cp san.key stolen.key; cp v1.pem stolen.pem"#;

/// The server's certificate, `ca`, `name`, the client's certificate, the error, and further options of the server.
const CASES: &str = "
    v1          ca        v1.test        v1       -
    v1          v1        -              -        -
    v1          impostor  -              -        UnknownIssuer
    v1          ca        other.test     -        NotValidForName
    v1          ca        -              stolen   certificate
    marked      ca        marked.test    -        -
    rsa         rsa       rsa            rsa      -
    rsa         ca        -              -        UnknownIssuer
    p521        p521      p521           p521     -
    p521        -         -              sec1     -   -groups P-521
    p521        sec1      -              -        UnknownIssuer
    ed25519     ed25519   -              ed25519  -
    pss         pss       -              pss      -   -tls1_3
    rsa1024     rsa1024   -              rsa1024  -
    rsa1024     rsa1024   -              rsa1024  -   -tls1_2 -sigalgs RSA+SHA256
    rsa768      -         -              -        -
    by-ca       ca        -              -        -
    by-ca       impostor  -              -        UnknownIssuer
    by-p384     p384      -              p384     -
    by-p521     p521      -              -        -
    by-ed25519  ed25519   -              -        -
    by-rsa      rsa       -              -        -
    by-pss      pss       -              -        -
    san         ca        DB.test        -        -
    san         ca        n1.nodes.test  -        -
    san         ca        10.0.0.1       -        -
    san         ca        10.0.0.2       -        NotValidForName
    san         ca        a.b.nodes.test -        NotValidForName
    san         ca        san.test       -        NotValidForName
    expired     ca        -              -        Expired
    expired     expired   -              -        -
    expired     -         -              -        -
    client-only ca        -              -        InvalidPurpose
    critical    ca        -              -        UnhandledCriticalExtension
    chained     ca        chained.test   chained  -
    chained     impostor  -              -        UnknownIssuer
    forged      ca        -              -        UnknownIssuer
    too-deep    ca        -              -        UnknownIssuer
    by-old      ca        -              -        Expired
    inside      ca        n1.nodes.test  -        -
    outside     ca        -              -        NotValidForName";

/// Sends an HTTP request, because in TLS 1.3 a server rejects a client only after the handshake.
fn request(server: &Server, tls: TlsOptions) -> std::io::Result<()> {
    block_on(async {
        let mut stream = crate::Server { address: server.address, node: 0, tls: Some(tls) }.stream().await?;
        let mut status = String::new();
        stream.write_all(b"GET /version HTTP/1.0\r\n\r\n").await?;
        stream.read_line(&mut status).await?;
        assert!(status.starts_with("HTTP/1.0 200"), "{status}");
        Ok(())
    })
}

fn check(folder: &Path, case: &str, version: &str) {
    let words: Vec<&str> = case.split_whitespace().collect();
    let [server, ca, name, client, error] = [0, 1, 2, 3, 4].map(|at| Some(words[at]).filter(|word| *word != "-"));
    let file = |name: &str, extension| folder.join(name).with_extension(extension).to_string_lossy().into_owned();
    let chain = file(server.unwrap(), "pem");
    let key = file(server.unwrap(), "key");
    let server = Server::start(|port| {
        let mut command = Command::new("openssl");
        command.args(["s_server", "-www", version, "-cipher", "DEFAULT:@SECLEVEL=0", "-no-CApath", "-no-CAstore"]);
        command.args(["-accept", &format!("127.0.0.1:{port}"), "-cert", &chain, "-cert_chain", &chain, "-key", &key]);
        command.args(["-CAfile", &file(client.unwrap_or("ca"), "pem")]);
        command.args(client.map(|_| ["-Verify", "2", "-verify_return_error"]).into_iter().flatten());
        command.args(words[5..].iter().filter(|option| **option != version));
        command
    });
    let identity = client.map(|client| (file(client, "pem"), file(client, "key")));
    let options = TlsOptions { ca: ca.map(|ca| file(ca, "ca")), identity, names: Vec::from_iter(name.map(Into::into)) };
    match (request(&server, options), error) {
        (Ok(()), None) => {}
        (Err(found), Some(error)) if found.to_string().contains(error) => {}
        (result, _) => panic!("{version} {case}: {result:?}"),
    }
}

#[requires("openssl")]
#[test]
fn certificates_are_accepted_and_rejected_as_by_the_clients_of_databases() {
    let folder = tempfile::tempdir().unwrap();
    // `NAME.ca` has only the first certificate of the chain.
    let script = format!("{CERTIFICATES}\nfor pem in *.pem; do sed /^-----END/q $pem > ${{pem%.pem}}.ca; done");
    let made = Command::new("sh").args(["-ec", &script]).current_dir(&folder).output().unwrap();
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    for case in CASES.lines().skip(1) {
        for version in ["-tls1_2", "-tls1_3"].into_iter().filter(|one| case.contains(one) || !case.contains("-tls")) {
            check(folder.path(), case, version);
        }
    }
}

#[requires("etcd")]
#[test]
fn the_certificate_that_etcd_generates_is_accepted() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(|port| {
        let clients = format!("https://127.0.0.1:{port}");
        let peers = format!("http://127.0.0.1:{}", port + 1);
        let mut command = Command::new("etcd");
        command.args(["--auto-tls", "--listen-client-urls", &clients, "--advertise-client-urls", &clients]);
        command.args(["--listen-peer-urls", &peers, "--initial-advertise-peer-urls", &peers]);
        command.args(["--initial-cluster", &format!("default={peers}"), "--data-dir", "data"]).current_dir(&folder);
        command
    });
    request(&server, TlsOptions::default()).unwrap();
    let ca = Some(folder.path().join("data/fixtures/client/cert.pem").to_string_lossy().into_owned());
    request(&server, TlsOptions { ca, identity: None, names: vec!["127.0.0.1".into()] }).unwrap();
}
