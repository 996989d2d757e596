//! Makes a program write each line of its standard output at once, although that is a file.
//!
//! A pseudo-terminal would do so too, but programs change their colours and their log format on a terminal, and the
//! simulator has none. A graceful stop would not help a node that a fault kills.

use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::{fs, io};

use duress_deploy_api::ProcessSpec;
use duress_logs::buffering::LINE_BUFFERED;

/// Where distributions install the library that `stdbuf` preloads.
const STDBUF_LIBRARIES: [&str; 4] = [
    "/usr/libexec/coreutils/libstdbuf.so",
    "/usr/lib/coreutils/libstdbuf.so",
    "/usr/lib64/coreutils/libstdbuf.so",
    "/usr/lib/x86_64-linux-gnu/coreutils/libstdbuf.so",
];

/// The variables to add for a process that asks for line buffering. A container gets none, because it cannot see the
/// files that they name.
pub(super) fn variables(
    spec: &ProcessSpec,
    inherited: &dyn Fn(&str) -> Option<OsString>,
) -> io::Result<Vec<(&'static str, OsString)>> {
    let given = |name: &str| spec.env.iter().rfind(|(other, _)| other == name).map(|(_, value)| value.clone());
    if spec.program.is_none() || given(LINE_BUFFERED).is_none_or(|value| value != "1") {
        return Ok(Vec::new());
    }
    let current = |name: &str| given(name).or_else(|| inherited(name)).unwrap_or_default();
    let list = |parts: [&OsStr; 2]| {
        parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(OsStr::new(":"))
    };
    let python = spec.log.with_file_name("python");
    fs::create_dir_all(&python)?;
    fs::write(python.join("sitecustomize.py"), include_str!("sitecustomize.py"))?;
    let mut variables = vec![
        ("PYTHONPATH", list([python.as_os_str(), &current("PYTHONPATH")])),
        // `python -S` does not import the module.
        ("PYTHONUNBUFFERED", "1".into()),
    ];
    if let Some(library) = STDBUF_LIBRARIES.into_iter().find(|library| Path::new(library).is_file()) {
        variables.extend([
            ("LD_PRELOAD", list([&current("LD_PRELOAD"), library.as_ref()])),
            ("_STDBUF_O", "L".into()),
            // AddressSanitizer otherwise refuses to run after any preloaded library. This one replaces no function.
            ("ASAN_OPTIONS", list(["verify_asan_link_order=0".as_ref(), &current("ASAN_OPTIONS")])),
        ]);
    }
    Ok(variables)
}
