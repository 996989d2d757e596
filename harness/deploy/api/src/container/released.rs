//! Converts containers from and to [`HostImage`], for targets and backends that were written against it.
//!
//! That form has options after a `#` in the image's name, and an inline Dockerfile as the value of `--file`.

use super::{BuildSpec, ContainerLimit, ContainerSpec, Dockerfile, PullPolicy, Ulimit};
use crate::HostImage;

const LIMITS: [ContainerLimit; 11] = [
    ContainerLimit::CpuPeriod,
    ContainerLimit::CpuQuota,
    ContainerLimit::CpuShares,
    ContainerLimit::Cpus,
    ContainerLimit::CpuSet,
    ContainerLimit::Memory,
    ContainerLimit::MemoryReservation,
    ContainerLimit::MemorySwap,
    ContainerLimit::MemorySwappiness,
    ContainerLimit::OomScoreAdjustment,
    ContainerLimit::Processes,
];

impl From<&ContainerSpec> for HostImage {
    fn from(spec: &ContainerSpec) -> HostImage {
        let flags = spec.limit_flags();
        let mut options: Vec<&str> = flags.iter().map(|flag| flag.trim_start_matches('-')).collect();
        match spec.pull {
            PullPolicy::Always | PullPolicy::Every(_) => options.push("pull=always"),
            PullPolicy::Never if spec.build.is_none() => options.push("pull=never"),
            PullPolicy::Never | PullPolicy::Missing | PullPolicy::Build => {}
        }
        let image =
            if options.is_empty() { spec.image.clone() } else { format!("{}#{}", spec.image, options.join("&")) };
        let mut arguments = Vec::new();
        if let Some(mut build) = spec.build.clone() {
            if let Some(Dockerfile::Inline(text)) = &build.dockerfile {
                build.dockerfile = Some(Dockerfile::Path(format!("{text}\n")));
            }
            arguments = build.arguments();
        }
        HostImage { host: spec.host.clone(), image, build: arguments, names: spec.names.clone() }
    }
}

impl TryFrom<&HostImage> for ContainerSpec {
    type Error = String;

    fn try_from(released: &HostImage) -> Result<ContainerSpec, String> {
        let (image, options) = released.image.split_once('#').unwrap_or((&released.image, ""));
        let mut spec = ContainerSpec::new(released.host.clone(), image.into());
        spec.names.clone_from(&released.names);
        for option in options.split('&') {
            if !option.is_empty() && read_option(&mut spec, option).is_none() {
                return Err(format!("unknown container option `{option}` for the image {image}"));
            }
        }
        spec.build = read_build(released.build.clone());
        if spec.build.is_some() {
            spec.pull = PullPolicy::Build;
        }
        Ok(spec)
    }
}

fn read_option(spec: &mut ContainerSpec, option: &str) -> Option<()> {
    match option.split_once('=')? {
        ("pull", "always") => spec.pull = PullPolicy::Always,
        ("pull", "never") => spec.pull = PullPolicy::Never,
        ("ulimit", limit) => {
            let (name, values) = limit.split_once('=')?;
            let (soft, hard) = values.split_once(':').unwrap_or((values, values));
            spec.ulimits.insert(name.into(), Ulimit::new(soft.parse().ok()?, hard.parse().ok()?));
        }
        (flag, value) => {
            let limit = LIMITS.into_iter().find(|limit| limit.flag() == flag)?;
            spec.limits.insert(limit, value.into());
        }
    }
    Some(())
}

fn read_build(mut flags: Vec<String>) -> Option<BuildSpec> {
    let mut dockerfile = None;
    if let Some(at) = flags.windows(2).position(|pair| pair[0] == "--file" && pair[1].contains('\n')) {
        dockerfile = Some(Dockerfile::Inline(flags.remove(at + 1)));
        flags.remove(at);
    }
    let context = flags.pop()?;
    Some(BuildSpec { context, dockerfile, flags, ..BuildSpec::default() })
}
