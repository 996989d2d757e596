//! Reads the keys that say where a service's image comes from.

use std::path::Path;
use std::time::Duration;

use duress_core::plugin::duration;
use duress_deploy_api::container::{BuildSpec, Dockerfile, PullPolicy};

use super::ComposeDiagnostics;
use duress_compose_file::field::Field;
use duress_compose_file::yaml::Result;

/// Checks an image reference, so that the engine cannot mistake it for a flag.
pub(super) fn image_name(text: &str) -> Option<String> {
    duress_deploy_api::image_name::is_valid(text).then(|| text.into())
}

/// The name of an image that is built without one.
pub(super) fn default_image(project: &str, service: &str) -> String {
    let words = [project, service].into_iter().flat_map(|name| name.split(['-', '_', '.'])).filter(|w| !w.is_empty());
    words.fold("duress".into(), |name: String, word| name + "-" + &word.to_lowercase())
}

/// Reads `build`.
pub(super) fn read(build: &Field<'_>, report: &mut ComposeDiagnostics) -> Result<Option<BuildSpec>> {
    if build.is_null() {
        return Ok(None);
    }
    let mut spec = BuildSpec::default();
    spec.context = build.at("context").text()?;
    for (key, field) in build.attributes()?.into_iter().filter(|(_, field)| !field.is_null()) {
        let mut add = |flag: &str, value: String| spec.flags.extend([flag.to_owned(), value]);
        match key {
            "context" => {}
            "dockerfile" if !build.at("dockerfile_inline").is_null() => {
                return Err(field.error("cannot be combined with `dockerfile_inline`"));
            }
            "dockerfile" if spec.context.starts_with('/') => {
                let path = Path::new(&spec.context).join(field.text()?);
                spec.dockerfile = Some(Dockerfile::Path(path.display().to_string()));
            }
            "dockerfile" => spec.dockerfile = Some(Dockerfile::Path(field.text()?)),
            "dockerfile_inline" => spec.dockerfile = Some(Dockerfile::Inline(field.text()?)),
            "target" => add("--target", field.text()?),
            "network" => add("--network", field.text()?),
            "shm_size" => add("--shm-size", field.bytes()?.unwrap_or_default().to_string()),
            "args" | "additional_contexts" => {
                for (name, value) in field.map()?.into_iter().filter(|(_, value)| !value.is_null()) {
                    if key == "args" {
                        add("--build-arg", format!("{name}={}", value.text()?));
                    } else {
                        spec.additional_contexts.push((name.into(), value.text()?));
                    }
                }
            }
            "extra_hosts" => {
                for (host, addresses) in field.map()? {
                    addresses.texts()?.iter().for_each(|address| add("--add-host", format!("{host}:{address}")));
                }
            }
            "no_cache" => spec.flags.extend(field.flag_or(false)?.then(|| "--no-cache".into())),
            "pull" => spec.flags.extend(field.flag_or(false)?.then(|| "--pull".into())),
            "cache_from" | "cache_to" | "labels" | "platforms" | "provenance" | "sbom" | "tags" => {
                report.ignore(&format!("build.{key}"));
            }
            "entitlements" | "isolation" | "privileged" | "secrets" | "ssh" | "ulimits" => {
                field.unsupported("run `docker compose build` first, and give the service only an `image`")?;
            }
            _ => return Err(field.unknown_key(key, &["context", "dockerfile", "dockerfile_inline", "target", "args"])),
        }
    }
    Ok(Some(spec))
}

/// Accepts only this machine's platform, because this program runs inside each container.
pub(super) fn check_platform(field: &Field<'_>) -> Result<()> {
    let Some(platform) = field.optional_text()?.filter(|platform| !platform.is_empty()) else { return Ok(()) };
    let own = std::env::consts::ARCH;
    let architecture = match platform.strip_prefix("linux/").unwrap_or(&platform).split('/').next() {
        Some("amd64") => "x86_64",
        Some("arm64") => "aarch64",
        Some("linux") => own,
        other => other.unwrap_or_default(),
    };
    if architecture == own { Ok(()) } else { field.unsupported(&format!("nodes run on linux/{own}, not {platform}")) }
}

/// Reads a service's `pull_policy` and `pull_refresh_after`.
pub(super) fn pull_policy(service: &Field<'_>, report: &mut ComposeDiagnostics) -> Result<PullPolicy> {
    const DAY: Duration = Duration::from_secs(86_400);
    let mut period = service.at("pull_refresh_after").duration()?;
    let expected = "always, never, missing, build, daily, weekly or a period such as every_12h";
    let policy = service.at("pull_policy").convert(expected, |text| match text {
        "missing" | "if_not_present" => Some(PullPolicy::Missing),
        "always" => Some(PullPolicy::Always),
        "never" => Some(PullPolicy::Never),
        "build" => Some(PullPolicy::Build),
        "daily" => Some(PullPolicy::Every(DAY)),
        "weekly" => Some(PullPolicy::Every(7 * DAY)),
        "refresh" => Some(period.take().map_or(PullPolicy::Missing, PullPolicy::Every)),
        _ => duration::parse(text.strip_prefix("every_")?).map(PullPolicy::Every),
    })?;
    if period.is_some() {
        report.ignore("pull_refresh_after");
    }
    // No registry has the image of a service without `image`.
    if service.at("image").is_null() && policy != Some(PullPolicy::Build) {
        return Ok(PullPolicy::Never);
    }
    Ok(policy.unwrap_or_default())
}
