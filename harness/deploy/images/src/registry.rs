//! Pulls from a registry, with the login that Docker or Podman has stored.

use std::error::Error;
use std::io::{self, Read};
use std::path::Path;
use std::time::Duration;
use std::{env, fs};

use docker_credential::DockerCredential;
use duress_containers::Digest;
use futures_util::StreamExt;
use oci_client::client::{Certificate, CertificateEncoding, ClientConfig, ClientProtocol, SizedStream};
use oci_client::errors::OciDistributionError;
use oci_client::secrets::RegistryAuth;
use oci_client::{Client, Reference, manifest};
use tokio::runtime::Runtime;

use crate::source::{Blob, Source, Store, parse};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// The limit on the request for a manifest, and on each pause in a download.
const READ_TIMEOUT: Duration = Duration::from_secs(60);
const MANIFEST_TYPES: [&str; 4] = [
    manifest::OCI_IMAGE_INDEX_MEDIA_TYPE,
    manifest::OCI_IMAGE_MEDIA_TYPE,
    manifest::IMAGE_MANIFEST_LIST_MEDIA_TYPE,
    manifest::IMAGE_MANIFEST_MEDIA_TYPE,
];

struct Registry {
    runtime: Runtime,
    client: Client,
    image: Reference,
    login: RegistryAuth,
}

#[expect(deprecated, reason = "the clients already use ring, and another provider would add minutes to a build")]
pub(crate) fn open(image: Reference) -> io::Result<Source> {
    // This fails if the process already has a provider.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let attempt = |protocol| {
        let registry = Registry::new(image.clone(), protocol)?;
        registry.pull_manifest(&image).map(|json| (registry, json))
    };
    // As in Docker, only a registry on this machine may lack TLS.
    let host = image.registry().split(':').next().unwrap_or_default();
    let is_local = host == "localhost" || host.parse().is_ok_and(|address: std::net::Ipv4Addr| address.is_loopback());
    let (registry, json) = match attempt(ClientProtocol::Https) {
        Err(error) if is_local && error.kind() == io::ErrorKind::NotConnected => attempt(ClientProtocol::Http),
        result => result,
    }?;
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
    fn new(image: Reference, protocol: ClientProtocol) -> io::Result<Registry> {
        let config = ClientConfig {
            protocol,
            extra_root_certificates: authorities(image.registry()),
            connect_timeout: Some(CONNECT_TIMEOUT),
            read_timeout: Some(READ_TIMEOUT),
            ..ClientConfig::default()
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        Ok(Registry {
            runtime,
            client: config.try_into().map_err(io::Error::other)?,
            login: login(image.registry()),
            image,
        })
    }

    fn pull_manifest(&self, image: &Reference) -> io::Result<Vec<u8>> {
        self.request(self.client.pull_manifest_raw(image, &self.login, &MANIFEST_TYPES)).map(|(json, _)| json.into())
    }

    fn request<T>(&self, request: impl Future<Output = Result<T, OciDistributionError>>) -> io::Result<T> {
        let registry = self.image.registry();
        self.runtime.block_on(async { tokio::time::timeout(READ_TIMEOUT, request).await })?.map_err(|error| match error
        {
            OciDistributionError::UnauthorizedError { .. } | OciDistributionError::AuthenticationFailure(_) => {
                let problem =
                    if self.login == RegistryAuth::Anonymous { "needs a login" } else { "refuses the stored login" };
                io::Error::other(format!("{registry} {problem}, or has no such image; run `docker login {registry}`"))
            }
            OciDistributionError::RequestError(error) if error.is_connect() => {
                let cause = std::iter::successors(Some(&error as &dyn Error), |error| (*error).source()).last();
                io::Error::new(
                    io::ErrorKind::NotConnected,
                    format!("cannot connect to {registry}: {}", cause.unwrap_or(&error)),
                )
            }
            error => io::Error::other(format!("{:.500}", error.to_string().replace(char::is_control, " "))),
        })
    }
}

impl Store for Registry {
    fn open(&self, blob: &Blob) -> io::Result<(Box<dyn Read + '_>, Option<u64>)> {
        let Blob::Digest(digest) = blob else { return Err(io::ErrorKind::Unsupported.into()) };
        let body = self.request(self.client.pull_blob_stream(&self.image, digest.to_string().as_str()))?;
        let length = body.content_length;
        Ok((Box::new(Download { runtime: &self.runtime, body: Some(body), chunk: io::Cursor::default() }), length))
    }

    fn manifest(&self, digest: &Digest) -> io::Result<Vec<u8>> {
        self.pull_manifest(&self.image.clone_with_digest(digest.to_string()))
    }
}

/// Reads the body of a response.
struct Download<'a> {
    runtime: &'a Runtime,
    /// `None` after its end.
    body: Option<SizedStream>,
    chunk: io::Cursor<Vec<u8>>,
}

impl Read for Download<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while let Some(body) = self.body.as_mut().filter(|_| self.chunk.position() == self.chunk.get_ref().len() as u64)
        {
            match self.runtime.block_on(body.stream.next()) {
                Some(chunk) => self.chunk = io::Cursor::new(chunk?.into()),
                None => self.body = None,
            }
        }
        self.chunk.read(buffer)
    }
}
