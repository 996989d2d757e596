//! Pulls from a registry, with the login that Docker or Podman has stored.
//!
//! `oci-client` authenticates. The other requests are made here, because it hides `Retry-After` and reads a manifest of any size.

mod download;

use std::cell::RefCell;
use std::error::Error;
use std::io::{self, Read, Write};
use std::path::Path;
use std::time::Duration;
use std::{env, fs, thread};

use docker_credential::DockerCredential;
use duress_containers::Digest;
use oci_client::client::{Certificate, CertificateEncoding, ClientConfig, ClientProtocol};
use oci_client::errors::OciDistributionError;
use oci_client::secrets::RegistryAuth;
use oci_client::{Client, Reference, RegistryOperation, manifest};
use reqwest::{Response, StatusCode, header};
use tokio::runtime::Runtime;

use self::download::Download;
use crate::source::{Blob, Source, Store, parse};
use crate::stream::{digest, read_document, verify};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// The limit on the wait for a response, and on each pause in a download.
const READ_TIMEOUT: Duration = Duration::from_secs(60);
/// The attempts and the pauses between them are those of skopeo. A pause doubles unless the registry names one.
const MAX_ATTEMPTS: u32 = 5;
const FIRST_PAUSE: Duration = Duration::from_secs(2);
const MAX_PAUSE: Duration = Duration::from_secs(60);
/// How much of the body of an error is shown.
const MAX_ERROR_BYTES: usize = 500;
const MANIFEST_TYPES: [&str; 4] = [
    manifest::OCI_IMAGE_INDEX_MEDIA_TYPE,
    manifest::OCI_IMAGE_MEDIA_TYPE,
    manifest::IMAGE_MANIFEST_LIST_MEDIA_TYPE,
    manifest::IMAGE_MANIFEST_MEDIA_TYPE,
];

struct Registry {
    runtime: Runtime,
    authenticator: Client,
    http: reqwest::Client,
    /// The URL of the image's repository.
    repository: String,
    /// The bearer token, if the registry uses any.
    token: RefCell<Option<String>>,
    image: Reference,
    login: RegistryAuth,
}

#[expect(deprecated, reason = "the clients already use ring, and another provider would add minutes to a build")]
pub(crate) fn open(image: Reference) -> io::Result<Source> {
    // This fails if the process already has a provider.
    let _ = rustls::crypto::ring::default_provider().install_default();
    // As in Docker, only a registry on this machine may lack TLS.
    let host = image.registry().split(':').next().unwrap_or_default();
    let is_local = host == "localhost" || host.parse().is_ok_and(|address: std::net::Ipv4Addr| address.is_loopback());
    let registry = match Registry::connect(&image, ClientProtocol::Https) {
        Err(error) if is_local && error.kind() == io::ErrorKind::NotConnected => {
            Registry::connect(&image, ClientProtocol::Http)
        }
        result => result,
    }?;
    let json = registry.pull_manifest(image.digest().or(image.tag()).unwrap_or("latest"))?;
    if let Some(pinned) = image.digest() {
        verify(&digest(&json), &pinned.to_owned().try_into()?)?;
    }
    Source::from_manifest(Box::new(registry), parse("the manifest", &json)?)
}

fn login(registry: &str) -> RegistryAuth {
    let server = if registry == "docker.io" { "https://index.docker.io/v1/" } else { registry };
    // Podman uses this file if there is no `XDG_RUNTIME_DIR`.
    let fallback = || {
        let file = fs::File::open(format!("/run/containers/{}/auth.json", nix::unistd::getuid())).ok()?;
        docker_credential::get_credential_from_reader(file, registry).ok()
    };
    let podman = || docker_credential::get_podman_credential(registry).ok().or_else(fallback);
    match docker_credential::get_credential(server).ok().or_else(podman) {
        Some(DockerCredential::UsernamePassword(user, password)) => RegistryAuth::Basic(user, password),
        // Azure's registry issues such tokens, and accepts them as the password of this user.
        Some(DockerCredential::IdentityToken(token)) => {
            RegistryAuth::Basic("00000000-0000-0000-0000-000000000000".into(), token)
        }
        None => RegistryAuth::Anonymous,
    }
}

/// The authorities that the engines trust for one registry; see containers-certs.d(5).
fn authorities(registry: &str) -> Vec<Certificate> {
    let own = env::home_dir().unwrap_or_default().join(".config/containers");
    let directories = [&own, Path::new("/etc/containers"), Path::new("/etc/docker")];
    let files = directories.into_iter().flat_map(|directory| fs::read_dir(directory.join("certs.d").join(registry)));
    let paths =
        files.flatten().flatten().map(|entry| entry.path()).filter(|path| path.extension() == Some("crt".as_ref()));
    paths.flat_map(fs::read).map(|data| Certificate { encoding: CertificateEncoding::Pem, data }).collect()
}

impl Registry {
    fn connect(image: &Reference, protocol: ClientProtocol) -> io::Result<Registry> {
        let scheme = if protocol == ClientProtocol::Http { "http" } else { "https" };
        let config = ClientConfig {
            protocol,
            extra_root_certificates: authorities(image.registry()),
            connect_timeout: Some(CONNECT_TIMEOUT),
            read_timeout: Some(READ_TIMEOUT),
            ..ClientConfig::default()
        };
        let mut http = reqwest::Client::builder().connect_timeout(CONNECT_TIMEOUT).read_timeout(READ_TIMEOUT);
        for authority in &config.extra_root_certificates {
            http = http.tls_certs_merge([reqwest::Certificate::from_pem(&authority.data).map_err(io::Error::other)?]);
        }
        let registry = Registry {
            runtime: tokio::runtime::Builder::new_current_thread().enable_all().build()?,
            http: http.user_agent(config.user_agent).build().map_err(io::Error::other)?,
            authenticator: config.try_into().map_err(io::Error::other)?,
            repository: format!("{scheme}://{}/v2/{}", image.resolve_registry(), image.repository()),
            token: RefCell::default(),
            login: login(image.registry()),
            image: image.clone(),
        };
        registry.authenticate()?;
        Ok(registry)
    }

    fn wait<T>(&self, work: impl Future<Output = T>) -> io::Result<T> {
        Ok(self.runtime.block_on(async { tokio::time::timeout(READ_TIMEOUT, work).await })?)
    }

    fn authenticate(&self) -> io::Result<()> {
        match self.wait(self.authenticator.auth(&self.image, &self.login, RegistryOperation::Pull))? {
            Ok(token) => *self.token.borrow_mut() = token,
            Err(OciDistributionError::AuthenticationFailure(_)) => return Err(self.refusal()),
            Err(OciDistributionError::RequestError(error)) if error.is_connect() => {
                let message = format!("cannot connect to {}: {}", self.image.registry(), root_cause(&error));
                return Err(io::Error::new(io::ErrorKind::NotConnected, message));
            }
            Err(error) => return Err(io::Error::other(printable(error.to_string().as_bytes()))),
        }
        Ok(())
    }

    fn refusal(&self) -> io::Error {
        let registry = self.image.registry();
        let problem = if self.login == RegistryAuth::Anonymous { "needs a login" } else { "refuses the stored login" };
        io::Error::other(format!("{registry} {problem}, or has no such image; run `docker login {registry}`"))
    }

    fn pull_manifest(&self, name: &str) -> io::Result<Vec<u8>> {
        read_document(Download::start(self, format!("manifests/{name}"))?)
    }

    /// Requests a path of the repository from a byte offset on. Waits while the registry is busy or unreachable.
    fn get(&self, path: &str, offset: u64) -> io::Result<Response> {
        let registry = self.image.registry();
        let mut attempt = 1;
        let mut has_new_token = false;
        loop {
            let mut pause = FIRST_PAUSE * 2_u32.pow(attempt - 1);
            let problem = match self.send(path, offset) {
                Ok(response) if response.status().is_success() => return Ok(response),
                Ok(response) if response.status() == StatusCode::UNAUTHORIZED => {
                    if has_new_token {
                        return Err(self.refusal());
                    }
                    // A token may expire during a long pull.
                    self.authenticate()?;
                    has_new_token = true;
                    continue;
                }
                Ok(mut response) => {
                    let status = response.status();
                    let body = self.wait(response.chunk())?.unwrap_or_default().unwrap_or_default();
                    let problem = format!("{registry} answers {status} {}", printable(&body));
                    if !matches!(status.as_u16(), 408 | 429 | 500 | 502..=504) {
                        return Err(io::Error::other(problem));
                    }
                    pause = retry_after(&response).unwrap_or(pause).min(MAX_PAUSE);
                    problem
                }
                Err(error) => format!("{registry} does not answer: {}", root_cause(&error)),
            };
            if attempt == MAX_ATTEMPTS {
                return Err(io::Error::other(format!("after {attempt} attempts, {problem}")));
            }
            let _ = writeln!(io::stderr(), "{}; trying again in {} s", problem.trim_end(), pause.as_secs());
            thread::sleep(pause);
            attempt += 1;
        }
    }

    fn send(&self, path: &str, offset: u64) -> io::Result<Response> {
        let mut request =
            self.http.get(format!("{}/{path}", self.repository)).header(header::ACCEPT, MANIFEST_TYPES.join(", "));
        if let Some(token) = &*self.token.borrow() {
            request = request.bearer_auth(token);
        } else if let RegistryAuth::Basic(user, password) = &self.login {
            request = request.basic_auth(user, Some(password));
        }
        if offset > 0 {
            request = request.header(header::RANGE, format!("bytes={offset}-"));
        }
        // The request creates its timers at once, which needs the runtime.
        self.wait(async { request.send().await })?.map_err(io::Error::other)
    }
}

/// The pause that a response asks for, if it gives one in seconds.
fn retry_after(response: &Response) -> Option<Duration> {
    response.headers().get(header::RETRY_AFTER)?.to_str().ok()?.parse().ok().map(Duration::from_secs)
}

fn root_cause(mut error: &dyn Error) -> String {
    while let Some(cause) = error.source() {
        error = cause;
    }
    error.to_string()
}

fn printable(text: &[u8]) -> String {
    String::from_utf8_lossy(&text[..text.len().min(MAX_ERROR_BYTES)]).replace(char::is_control, " ")
}

impl Store for Registry {
    fn open(&self, blob: &Blob) -> io::Result<(Box<dyn Read + '_>, Option<u64>)> {
        let Blob::Digest(digest) = blob else { return Err(io::ErrorKind::Unsupported.into()) };
        let download = Download::start(self, format!("blobs/{digest}"))?;
        let length = download.length;
        Ok((Box::new(download), length))
    }

    fn manifest(&self, digest: &Digest) -> io::Result<Vec<u8>> {
        self.pull_manifest(&digest.to_string())
    }
}
