//! Reads the keys that say where a service's image comes from.

use std::path::Path;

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

/// The arguments of `docker build`, without the tag. An inline Dockerfile is passed as the value of `--file`, which the
/// container back end recognizes by its line break.
pub(super) fn arguments(build: &Field<'_>, report: &mut ComposeDiagnostics) -> Result<Vec<String>> {
    if build.is_null() {
        return Ok(Vec::new());
    }
    let context = build.at("context").text()?;
    let mut arguments = Vec::new();
    for (key, field) in build.attributes()?.into_iter().filter(|(_, field)| !field.is_null()) {
        let mut add = |flag: &str, value: String| arguments.extend([flag.to_owned(), value]);
        match key {
            "context" => {}
            "dockerfile" if !build.at("dockerfile_inline").is_null() => {
                return Err(field.error("cannot be combined with `dockerfile_inline`"));
            }
            "dockerfile" if context.starts_with('/') => {
                add("--file", Path::new(&context).join(field.text()?).display().to_string());
            }
            "dockerfile" => add("--file", field.text()?),
            "dockerfile_inline" => add("--file", field.text()? + "\n"),
            "target" => add("--target", field.text()?),
            "network" => add("--network", field.text()?),
            "shm_size" => add("--shm-size", field.bytes()?.unwrap_or_default().to_string()),
            "args" | "additional_contexts" => {
                for (name, value) in field.map()?.into_iter().filter(|(_, value)| !value.is_null()) {
                    let value = format!("{name}={}", value.text()?);
                    add(if key == "args" { "--build-arg" } else { "--build-context" }, value);
                }
            }
            "extra_hosts" => {
                for (host, addresses) in field.map()? {
                    addresses.texts()?.iter().for_each(|address| add("--add-host", format!("{host}:{address}")));
                }
            }
            "no_cache" => arguments.extend(field.flag_or(false)?.then(|| "--no-cache".into())),
            "pull" => arguments.extend(field.flag_or(false)?.then(|| "--pull".into())),
            "cache_from" | "cache_to" | "labels" | "platforms" | "provenance" | "sbom" | "tags" => {
                report.ignore(&format!("build.{key}"));
            }
            "entitlements" | "isolation" | "privileged" | "secrets" | "ssh" | "ulimits" => {
                field.unsupported("run `docker compose build` first, and give the service only an `image`")?;
            }
            _ => return Err(field.unknown_key(key, &["context", "dockerfile", "dockerfile_inline", "target", "args"])),
        }
    }
    arguments.push(context);
    Ok(arguments)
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

/// `always` or `never`; none if a missing image is pulled. A periodic policy pulls before every run.
pub(super) fn pull_policy(field: &Field<'_>) -> Result<Option<&'static str>> {
    let policy = field.convert("always, never, missing, build, daily, weekly or every_…", |text| match text {
        "missing" | "if_not_present" | "build" => Some(None),
        "never" => Some(Some("never")),
        "always" | "daily" | "weekly" | "refresh" => Some(Some("always")),
        _ => text.starts_with("every_").then_some(Some("always")),
    });
    Ok(policy?.flatten())
}
