//! The names of images: a reference, or skopeo's `TRANSPORT:PATH[:NAME]` for a file; see containers-transports(5).

use std::path::PathBuf;

/// The transport, the path and the name of an image in a file. The name selects one of several there.
pub fn in_file(text: &str) -> Option<(&str, &str, Option<&str>)> {
    let (transport @ ("oci" | "oci-archive" | "docker-archive"), rest) = text.split_once(':')? else { return None };
    Some(rest.split_once(':').map_or((transport, rest, None), |(path, name)| (transport, path, Some(name))))
}

/// Replaces the path of an image in a file.
pub fn with_path(text: &str, resolve: impl FnOnce(&str) -> PathBuf) -> String {
    match in_file(text) {
        Some((transport, path, None)) => format!("{transport}:{}", resolve(path).display()),
        Some((transport, path, Some(name))) => format!("{transport}:{}:{name}", resolve(path).display()),
        None => text.into(),
    }
}

/// Whether an engine cannot mistake a name for a flag, nor Duress for the options that follow a `#`.
pub fn is_valid(text: &str) -> bool {
    let is_allowed = |c: char| match in_file(text) {
        Some(_) => c != '#' && !c.is_control(),
        None => c.is_ascii_alphanumeric() || "._-/:@[]".contains(c),
    };
    !text.starts_with('-') && !text.ends_with(':') && !text.is_empty() && text.chars().all(is_allowed)
}
