//! The MySQL handshake: TLS, and the `mysql_native_password` and `caching_sha2_password` methods.

use std::io;

use sha1::Sha1;
use sha2::{Digest, Sha256};

use super::packets::{EOF, ERROR, Fields, OK, Packets, ServerError};
use super::rsa::{PublicKey, xor};
use crate::endpoint::Endpoint;
use crate::net::{Stream, malformed};

const LONG_PASSWORD: u32 = 1;
/// Counts matched rows instead of changed rows, or a compare-and-set from 1 to 1 would appear to fail.
const FOUND_ROWS: u32 = 1 << 1;
const CONNECT_WITH_DB: u32 = 1 << 3;
const PROTOCOL_41: u32 = 1 << 9;
const SSL: u32 = 1 << 11;
const TRANSACTIONS: u32 = 1 << 13;
const SECURE_CONNECTION: u32 = 1 << 15;
const MULTI_STATEMENTS: u32 = 1 << 16;
const MULTI_RESULTS: u32 = 1 << 17;
const PLUGIN_AUTH: u32 = 1 << 19;
const CAPABILITIES: u32 = LONG_PASSWORD
    | FOUND_ROWS
    | PROTOCOL_41
    | TRANSACTIONS
    | SECURE_CONNECTION
    | MULTI_STATEMENTS
    | MULTI_RESULTS
    | PLUGIN_AUTH;
const UTF8MB4: u8 = 45;

const NATIVE_PASSWORD: &[u8] = b"mysql_native_password";
const CACHING_SHA2: &[u8] = b"caching_sha2_password";
/// The packets of `caching_sha2_password`.
const MORE_DATA: u8 = 1;
const REQUEST_PUBLIC_KEY: u8 = 2;
const CACHE_HIT: u8 = 3;
const CACHE_MISS: u8 = 4;

const NONCE_LENGTH: usize = 20;
/// The longest login is a change of method, a cache miss, a public key and the result.
const MAX_ROUNDS: usize = 6;

/// The parsed `client.login`.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Account {
    user: String,
    password: String,
    database: String,
}

impl Account {
    /// Parses `user=me password='a b' database=test`.
    pub(crate) fn parse(login: &str) -> Result<Account, String> {
        const EXAMPLE: &str = "write it like `user=me password=secret database=test`";
        let mut account = Account::default();
        let mut rest = login.trim_start();
        while !rest.is_empty() {
            let (name, after) = rest.split_once('=').ok_or_else(|| format!("`{rest}` has no `=`; {EXAMPLE}"))?;
            let (value, after) = match after.chars().next() {
                Some(quote @ ('\'' | '"')) => {
                    after[1..].split_once(quote).ok_or_else(|| format!("`{name}` has no closing quote"))?
                }
                _ => after.split_once(char::is_whitespace).unwrap_or((after, "")),
            };
            match name {
                "user" => account.user = value.into(),
                "password" => account.password = value.into(),
                "database" | "dbname" => account.database = value.into(),
                _ => return Err(format!("`{name}` is not a MySQL login setting; {EXAMPLE}")),
            }
            rest = after.trim_start();
        }
        if account.user.is_empty() { Err(format!("no user is given; {EXAMPLE}")) } else { Ok(account) }
    }
}

/// The server's choice of method, and its random challenge.
struct Challenge {
    method: Vec<u8>,
    nonce: Vec<u8>,
}

impl Challenge {
    /// The proof that the client knows the password.
    fn response(&self, password: &str) -> io::Result<Vec<u8>> {
        match &self.method[..] {
            _ if password.is_empty() => Ok(Vec::new()),
            NATIVE_PASSWORD => {
                let hash = Sha1::digest(password);
                Ok(xor(&hash, &Sha1::new().chain_update(&self.nonce).chain_update(Sha1::digest(hash)).finalize()))
            }
            CACHING_SHA2 => {
                let hash = Sha256::digest(password);
                Ok(xor(&hash, &Sha256::new().chain_update(Sha256::digest(hash)).chain_update(&self.nonce).finalize()))
            }
            other => Err(io::Error::other(format!(
                "the account uses {}; only mysql_native_password and caching_sha2_password are supported",
                String::from_utf8_lossy(other)
            ))),
        }
    }
}

/// Returns the server's lower 16 capability flags and its challenge.
fn parse_greeting(packet: &[u8]) -> io::Result<(u32, Challenge)> {
    let mut fields = Fields(packet);
    match fields.integer(1)? as u8 {
        ERROR => return Err(io::Error::other(ServerError::parse(packet)?.to_string())),
        10 => {}
        _ => return Err(malformed("the server does not speak the MySQL protocol")),
    }
    let _version = fields.terminated();
    let _connection_id = fields.bytes(4)?;
    let mut nonce = fields.bytes(8)?.to_vec();
    let _filler = fields.bytes(1)?;
    let capabilities = fields.integer(2)? as u32;
    let _charset_status_and_upper_capabilities = fields.bytes(5)?;
    let nonce_length = fields.integer(1)? as usize;
    let _reserved = fields.bytes(10)?;
    nonce.extend_from_slice(fields.bytes(nonce_length.saturating_sub(8).max(13))?);
    nonce.truncate(NONCE_LENGTH);
    // If the account has another method, the server asks for it.
    let method = if fields.terminated() == CACHING_SHA2 { CACHING_SHA2 } else { NATIVE_PASSWORD };
    Ok((capabilities, Challenge { method: method.to_vec(), nonce }))
}

/// Authenticates on a new connection. Returns the connection and the server's final OK packet.
pub(super) async fn log_in(stream: Stream, endpoint: &Endpoint<'_>) -> io::Result<(Packets, Vec<u8>)> {
    let account = Account::parse(endpoint.login).map_err(io::Error::other)?;
    let mut packets = Packets { stream, sequence: 0 };
    let (offered, challenge) = parse_greeting(&packets.receive().await?)?;
    let tls = endpoint.tls.is_some();
    let database = !account.database.is_empty();
    let capabilities = CAPABILITIES | if tls { SSL } else { 0 } | if database { CONNECT_WITH_DB } else { 0 };
    let max_packet = 1_u32 << 24;
    let mut hello = [&capabilities.to_le_bytes()[..], &max_packet.to_le_bytes(), &[UTF8MB4], &[0; 23]].concat();
    if tls {
        if offered & SSL == 0 {
            return Err(io::Error::other("the server does not offer TLS"));
        }
        packets.send(&hello).await?;
        packets.stream = endpoint.secure(packets.stream).await?;
    }
    let response = challenge.response(&account.password)?;
    hello.extend([account.user.as_bytes(), &[0, response.len() as u8], &response].concat());
    if database {
        hello.extend([account.database.as_bytes(), &[0]].concat());
    }
    hello.extend([&challenge.method[..], &[0]].concat());
    packets.send(&hello).await?;
    let ok = authenticate(&mut packets, challenge, &account.password, tls).await?;
    Ok((packets, ok))
}

async fn authenticate(
    packets: &mut Packets,
    mut challenge: Challenge,
    password: &str,
    tls: bool,
) -> io::Result<Vec<u8>> {
    let terminated = [password.as_bytes(), &[0]].concat();
    for _ in 0..MAX_ROUNDS {
        let packet = packets.receive().await?;
        match &packet[..] {
            [OK, ..] => return Ok(packet),
            [ERROR, ..] => return Err(io::Error::other(ServerError::parse(&packet)?.to_string())),
            [EOF, request @ ..] => {
                let mut fields = Fields(request);
                let method = fields.terminated().to_vec();
                challenge = Challenge { method, nonce: fields.0.iter().copied().take(NONCE_LENGTH).collect() };
                packets.send(&challenge.response(password)?).await?;
            }
            [MORE_DATA, CACHE_HIT] => {}
            [MORE_DATA, CACHE_MISS] if tls => packets.send(&terminated).await?,
            [MORE_DATA, CACHE_MISS] => packets.send(&[REQUEST_PUBLIC_KEY]).await?,
            [MORE_DATA, pem @ ..] => {
                let key = PublicKey::from_pem(pem).ok_or_else(|| malformed("the server's public key is not valid"))?;
                let encrypted = key.encrypt(&xor(&terminated, &challenge.nonce));
                let too_long = || io::Error::other("the password is too long for the server's public key");
                packets.send(&encrypted.ok_or_else(too_long)?).await?;
            }
            _ => break,
        }
    }
    Err(malformed("the server did not finish the login"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logins_are_parsed_or_refused() {
        let expected = Account { user: "me".into(), password: "a b=c".into(), database: "test".into() };
        assert_eq!(Account::parse("user=me password='a b=c' dbname=test"), Ok(expected));
        for (login, reason) in [("", "no user"), ("user=me ssl=1", "`ssl`"), ("user='me", "quote"), ("me", "`=`")] {
            assert!(Account::parse(login).unwrap_err().contains(reason), "{login}");
        }
    }
}
