//! Substitutes that keep the shape of a value: a path stays a path, a name stays a name, and loopback stays loopback.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::sync::LazyLock;

use super::jail;
use crate::Product;
use crate::sandbox::credentials::Substitutes;
use crate::table::Table;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Shape {
    Copy,
    Omit,
    Secret,
    File,
    Directory,
    Certificate,
    Key,
    Program,
    Host,
}

static SHAPES: LazyLock<Table<Shape>> = LazyLock::new(|| {
    use Shape::{Certificate, Copy, Directory, File, Host, Key, Omit, Program, Secret};
    let labels = [
        ("copy", Copy),
        ("omit", Omit),
        ("secret", Secret),
        ("file", File),
        ("directory", Directory),
        ("certificate", Certificate),
        ("key", Key),
        ("program", Program),
        ("host", Host),
    ];
    Table::parse(include_str!("shapes.txt"), &labels)
});

/// `is_typed` says whether the value is known to be a boolean, a number or an enum.
pub(super) fn shape(product: Product, key: &str, value: &str, is_typed: bool) -> Shape {
    SHAPES.label(product.family().id(), key, value).unwrap_or(if is_typed { Shape::Copy } else { Shape::Omit })
}

pub(super) struct StandIns<'a> {
    pub(super) directory: &'a Path,
    pub(super) names: Substitutes,
    hosts: Vec<String>,
}

impl<'a> StandIns<'a> {
    pub(super) fn new(directory: &'a Path) -> Self {
        StandIns { directory, names: Substitutes::default(), hosts: Vec::new() }
    }

    pub(super) fn path(&self, name: &str) -> String {
        self.directory.join(name).display().to_string()
    }

    /// An address stays, because the sandbox has no route. A name gets an address, so that nothing is resolved.
    pub(super) fn host(&mut self, text: &str) -> String {
        let bare = text.trim_start_matches('-');
        if bare.parse::<IpAddr>().is_ok() || ["", "*", "::*", "localhost"].contains(&bare) {
            return text.into();
        }
        // A comment, a list or a port in place of a host stays invalid.
        if text.contains(['#', ',', ' ', ':']) && !text.contains(['/', '[', '%', '$']) {
            return "#".into();
        }
        let index = self.hosts.iter().position(|known| known == text).unwrap_or(self.hosts.len());
        self.hosts.extend((index == self.hosts.len() && index < 1_000).then(|| text.into()));
        // The range for benchmarks (RFC 2544).
        Ipv4Addr::from(u32::from(Ipv4Addr::new(198, 18, 0, 1)) + index as u32).to_string()
    }

    /// Equal values get equal substitutes.
    pub(super) fn value(&mut self, shape: Shape, text: &str) -> io::Result<String> {
        Ok(match shape {
            _ if text.is_empty() => String::new(),
            Shape::Copy => text.into(),
            Shape::Secret | Shape::Omit => self.names.password(text),
            Shape::Host => self.host(text),
            Shape::Program => "/bin/true".into(),
            Shape::File if !text.contains('/') => {
                self.names.name("file", text) + if text.contains('\\') { "\\" } else { "" }
            }
            Shape::File => self.directory.join(self.names.name("file", text)).display().to_string(),
            Shape::Directory if text == "." => text.into(),
            Shape::Directory => {
                let path = self.directory.join(self.names.name("directory", text.trim_end_matches('/')));
                std::fs::create_dir_all(&path)?;
                path.display().to_string()
            }
            Shape::Certificate => self.certificate("cert.pem")?,
            Shape::Key => self.certificate("key.pem")?,
        })
    }

    fn certificate(&self, name: &str) -> io::Result<String> {
        let mut command = jail::command("sh", self.directory);
        command.args(["-c", include_str!("../sandbox/certificates.sh"), "sh", "openssl", ".", "127.0.0.1"]);
        match self.directory.join(name).exists() || command.output()?.status.success() {
            true => Ok(self.path(name)),
            false => Err(io::Error::other("openssl could not create a certificate")),
        }
    }
}
