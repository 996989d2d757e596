//! What this program is called, for commands that people copy.

use std::path::Path;
use std::sync::LazyLock;

/// The name by which it was started; `duress` if there was none.
pub(crate) fn name() -> &'static str {
    static NAME: LazyLock<String> = LazyLock::new(|| {
        let started = std::env::args_os().next();
        let name = started.as_deref().and_then(|path| Path::new(path).file_name()?.to_str().map(str::to_owned));
        name.unwrap_or_else(|| "duress".to_owned())
    });
    &NAME
}
