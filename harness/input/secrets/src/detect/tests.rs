//! Texts with a credential, and texts that only look so.

use super::*;

fn values(text: &str, syntax: Syntax) -> Vec<&str> {
    let mut values: Vec<&str> = in_text(text, syntax).into_iter().map(|found| &text[found.range]).collect();
    values.dedup();
    values
}

#[test]
fn credentials_are_found_in_commands_and_configuration() {
    for text in [
        "redis-server --requirepass s3cr --port 1",
        "exec redis-cli -h db -a s3cr ping",
        "sh -c 'redis-server --masterauth s3cr'",
        "mysql -uroot -ps3cr test",
        "curl -u me:s3cr http://db/",
        "etcdctl --user=root:s3cr get x",
        "rabbitmqctl add_user me s3cr",
        "java -Dssl.keyStorePassword=s3cr Main",
        "PGPASSWORD=s3cr psql",
        "port 1\nrequirepass \"s3cr\"\n",
        "sentinel auth-pass main s3cr",
        "user me on >s3cr ~* +@all",
        "AUTH me s3cr",
        "postgres://me:s3cr@db:5432/test",
        "redis://:s3cr@db",
        "me:s3cr@tcp(db:3306)/test",
        "jdbc:postgresql://db/test?password=s3cr&ssl=true",
        "Server=db;Pwd=s3cr;Database=test",
        "user=me password='s3cr' dbname=test",
        "default_pass = s3cr",
        "superuser: {username: me, password: s3cr}",
        r#"{"name": "me", "password": "s3cr", "key": "x"}"#,
        "curl -H 'Authorization: Bearer s3cr' db",
        "X-Api-Key: s3cr",
        "CREATE USER me WITH PASSWORD 's3cr';",
        "mysql -e \"CREATE USER me IDENTIFIED BY 's3cr'\"",
    ] {
        assert_eq!(values(text, Syntax::Config), ["s3cr"], "{text}");
    }
    for text in ["Cookie: a=b; id=s3cr\r\n", "curl -H 'Cookie: a=b; id=s3cr' db", r"\r\ncookie: a=b; id=s3cr\r\nX: y=z"]
    {
        assert_eq!(values(text, Syntax::Prose), ["a=b; id=s3cr"], "{text}");
    }
    assert_eq!(values("amqp://me:p@ss@db", Syntax::Config), ["p@ss"]);
    let key = "-----BEGIN EC PRIVATE KEY-----\nMHcC\n-----END EC PRIVATE KEY-----";
    assert_eq!(values(&format!("é\n{key}\n"), Syntax::Config), [key]);
    assert_eq!(values("db = connect(password=\"s3cr\", token=token)", Syntax::Code), ["s3cr"]);
}

#[test]
fn settings_references_code_and_sentences_are_left_alone() {
    for (text, syntax) in [
        ("server --password-file /run/pw --tls-key {files}/k.pem --auth --port 1", Syntax::Config),
        ("AUTH_MODE=read MYSQL_ALLOW_EMPTY_PASSWORD=1 initdb --auth=trust", Syntax::Config),
        ("redis-cli -a $PASSWORD; psql password=${PW} http://{address}:2379/a@b", Syntax::Config),
        (r#"{"key": "{key:base64}", "token": 7}"#, Syntax::Config),
        (r#""cookie": "0.7.1", "minipass": "^5.0.0 || ^6.0.2", "path-key": ">= 3", "js-tokens": "*""#, Syntax::Config),
        ("minipass: 7.1.2\nsecretstorage==3.3.3\n\"node_modules/cookie\": {", Syntax::Config),
        (r#""bin": {"mkpasswd": "cli.js"}"#, Syntax::Dependencies),
        ("password = args.password\nif token == other: key = request[\"key\"]", Syntax::Code),
        ("password authentication failed; stale token: 41, é=\"", Syntax::Prose),
    ] {
        assert_eq!(values(text, syntax), [""; 0], "{text}");
    }
}
