//! The environment variables of simulated programs.

use std::collections::BTreeMap;
use std::ffi::OsString;

use duress_deploy_api::view::Surroundings;
use duress_local::CONTROLLER_VARIABLE;
use duress_program_sim_api::HIDDEN_VALUE;

/// These name the process of Duress itself, and so would differ between a run and its replay.
const OWN_VARIABLES: [&str; 2] = [CONTROLLER_VARIABLE, "_"];
/// Hides features that the virtual CPU lacks, also on hosts that cannot trap `cpuid`: `rdrand` and `rdseed` from OpenSSL and
/// its forks, and AVX-512 from glibc, whose loader would search further directories.
pub(crate) const CPU_VARIABLES: [(&str, &str); 2] = [
    ("OPENSSL_ia32cap", "~0x4000000000000000:~0x40000"),
    ("GLIBC_TUNABLES", "glibc.cpu.hwcaps=-AVX512F,-AVX512CD,-AVX512BW,-AVX512DQ,-AVX512VL,-RTM"),
];

/// Variables by name. Their order shifts a program's stack, so it must not depend on the user's shell.
pub(super) type Variables = BTreeMap<OsString, OsString>;

/// The variables of a recorded run, or else the caller's.
pub(super) fn inherited(surroundings: &Surroundings) -> Variables {
    let mut variables: Variables = match &surroundings.variables {
        Some(recorded) => recorded.iter().map(|(name, value)| (name.into(), value.into())).collect(),
        None => std::env::vars_os().collect(),
    };
    variables.retain(|name, _| !OWN_VARIABLES.iter().any(|own| name == own));
    variables
}

/// The whole environment of the first program.
pub(super) fn with_cpu(mut variables: Variables) -> Vec<(OsString, OsString)> {
    for (name, value) in CPU_VARIABLES {
        variables.entry(name.into()).or_insert_with(|| value.into());
    }
    variables.into_iter().collect()
}

/// The variables as a run records them, without credentials.
pub(super) fn masked(variables: &Variables) -> BTreeMap<String, String> {
    let mut recorded = BTreeMap::new();
    for (name, value) in variables {
        let Some(name) = name.to_str() else { continue };
        let is_public = |value: &&str| {
            !duress_secrets::is_secret_variable(name, value)
                && !duress_secrets::shows_credential(&format!("{name}={value}"))
        };
        recorded.insert(name.into(), value.to_str().filter(is_public).unwrap_or(HIDDEN_VALUE).into());
    }
    recorded
}
