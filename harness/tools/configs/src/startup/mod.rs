//! Asks the installed server whether it starts with a configuration.
//!
//! The server runs in a sandbox, on an empty directory, with [substitutes](stand_ins) for the user's paths, secrets and
//! commands. Its refusal counts only if it does start with its defaults, and if it is of the release that the input deploys.

mod etcd;
pub(crate) mod jail;
mod mongodb;
mod mysql;
pub(crate) mod patroni;
mod postgresql;
mod redis;
mod selection;
mod stand_ins;
mod zookeeper;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tempfile::TempDir;

use self::selection::Server;
use self::stand_ins::StandIns;
use crate::Impact::Rejected;
use crate::accounting::Part;
use crate::catalog::Kind;
use crate::release::Fork;
use crate::sandbox::Programs;
use crate::{Analysis, Guarantee, Location, Product, Startup, compatibility};

/// The limit on the starts for one configuration. Each setting of another build takes one.
const MAX_STARTS: usize = 40;
/// No server is started after this time.
const MAX_TOTAL_TIME: Duration = Duration::from_secs(300);
/// The limit on a quoted line of a server's output.
const MAX_QUOTED_CHARS: usize = 200;

/// The release that a configuration deploys is not installed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the input deploys {0}, which is not installed; add its programs to PATH")]
pub struct MissingRelease(String);

/// The installed servers.
pub struct InstalledServers {
    programs: Programs,
    /// An initialized data directory for each program of PostgreSQL.
    clusters: RefCell<BTreeMap<PathBuf, TempDir>>,
    pub(crate) deadline: Instant,
}

/// The meaning of a server's objection to one setting.
#[derive(Clone, Copy, PartialEq)]
enum Objection {
    /// Other builds know the name.
    Name,
    /// Other builds know the name and the value.
    Value,
    /// The name is unknown to us, and the value is a placeholder.
    Placeholder,
    /// The configuration is refused.
    Final,
}

impl Objection {
    fn of(kind: Kind) -> Objection {
        match kind {
            Kind::Bool | Kind::Enum(_) => Objection::Value,
            _ => Objection::Name,
        }
    }
}

fn is_typed(kind: Kind) -> bool {
    !matches!(kind, Kind::Text | Kind::List)
}

/// One setting that the server gets.
struct Entry {
    name: String,
    /// The value, in the syntax that the product's `start` expects.
    value: String,
    /// `None` for a setting that the sandbox adds.
    at: Option<Location>,
    objection: Objection,
}

impl Entry {
    fn added(name: &str, value: impl Into<String>) -> Entry {
        Entry { name: name.into(), value: value.into(), at: None, objection: Objection::Final }
    }
}

struct Refusal {
    /// The server's own words.
    quoted: String,
    /// The index of the entry that the server names.
    entry: Option<usize>,
    is_unknown_name: bool,
}

impl Refusal {
    /// A refusal that is about the entry with the longest name that it mentions.
    fn naming(quoted: &str, entries: &[Entry], is_unknown_name: bool) -> Refusal {
        let is_named = |entry: &Entry| {
            let fold = |text: &str| text.to_lowercase().replace('_', "-");
            entry.at.is_some() && fold(quoted).contains(fold(&entry.name).trim_start_matches('-'))
        };
        let entry = (0..entries.len()).filter(|at| is_named(&entries[*at])).max_by_key(|at| entries[*at].name.len());
        Refusal { quoted: quoted.into(), entry, is_unknown_name }
    }
}

/// One start of a server.
struct Trial<'a> {
    servers: &'a InstalledServers,
    program: &'a Path,
    product: Product,
    directory: &'a Path,
}

/// The settings of an analysis that a server gets.
type Entries = fn(&Analysis, &mut StandIns<'_>) -> io::Result<Vec<Entry>>;
/// Starts a server, and returns its refusal. Without entries, the server must start.
type Start = fn(&Trial<'_>, &[Entry]) -> io::Result<Option<Refusal>>;

fn steps(product: Product) -> (&'static [&'static str], Entries, Start) {
    match product {
        Product::Redis | Product::Sentinel => (&["redis-server", "valkey-server"], redis::entries, redis::start),
        Product::PostgreSql => (&["postgres"], postgresql::entries, postgresql::start),
        Product::Patroni => (&["patroni"], patroni::entries, patroni::start),
        Product::Etcd => (&["etcd"], etcd::entries, etcd::start),
        Product::ZooKeeper => (&["java"], zookeeper::entries, zookeeper::start),
        Product::MySql => (&["mysqld"], mysql::entries, mysql::start),
        Product::MariaDb => (&["mariadbd"], mysql::entries, mysql::start),
        Product::MongoDb => (&["mongod"], mongodb::entries, mongodb::start),
    }
}

/// The answer of one server.
struct Answer {
    server: Server,
    /// The names of the settings that the server's release or build lacks.
    omitted: Vec<String>,
    refusal: Option<(String, Option<Entry>)>,
}

impl InstalledServers {
    pub fn new(programs: Programs) -> InstalledServers {
        InstalledServers { programs, clusters: RefCell::default(), deadline: Instant::now() + MAX_TOTAL_TIME }
    }

    /// The programs that run a configuration.
    pub fn into_programs(mut self, analysis: &Analysis) -> Result<Programs, MissingRelease> {
        let product = analysis.product;
        let names = steps(analysis.product).0;
        let server = match analysis.launch.release {
            Some(release) => Some(
                Server::of_release(&self.programs, product, names, release)
                    .ok_or_else(|| MissingRelease(release.to_string()))?,
            ),
            None if Fork::of(product).is_empty() => None,
            // The settings may need one of several installed releases.
            None => {
                let assignments = compatibility::assignments(analysis);
                let accepts_all = |release| assignments.iter().all(|one| one.is_accepted_by(release));
                Server::all(&self.programs, product, names).find(|server| server.release.is_some_and(accepts_all))
            }
        };
        server.inspect(|server| self.programs.select(&server.program));
        Ok(self.programs)
    }

    /// Adds the server's answer to the analysis of one configuration. Call it before [`Analysis::join`].
    pub fn ask(&self, analysis: &mut Analysis) {
        self.ask_among(analysis, |_| true);
    }

    pub(crate) fn ask_among(&self, analysis: &mut Analysis, is_asked: impl Fn(&str) -> bool) {
        let is_guess = |at: &Option<Location>| analysis.unrecognized.iter().any(|line| Some(&line.at) == at.as_ref());
        let is_rejected = analysis.findings.iter().any(|one| one.impact == Rejected && !is_guess(&one.location));
        // A file of nothing but unknown lines counts as unread, although the server would get exactly these.
        let is_partial =
            crate::unread(analysis).is_some() && (analysis.launch.workload.is_some() || !analysis.settings.is_empty());
        if is_rejected || analysis.launch.is_running || is_partial {
            return;
        }
        let product = analysis.product;
        let (names, ..) = steps(analysis.product);
        let names: Vec<_> = names.iter().copied().filter(|name| is_asked(name)).collect();
        let deployed = analysis.launch.release.and_then(|one| Server::of_release(&self.programs, product, &names, one));
        let servers: Vec<_> = match deployed {
            Some(server) => vec![Ok(server)],
            None => {
                names.iter().filter_map(|name| Some(Server::identify(product, &self.programs.path(name)?))).collect()
            }
        };
        let answers = servers.into_iter().map(|server| self.answer(analysis, server?));
        // The file can be meant for any of the servers, so the most favorable answer counts.
        let best = answers.min_by_key(|answer| {
            answer.as_ref().map_or((2, 0), |one| (u8::from(one.refusal.is_some()), one.omitted.len()))
        });
        match best.unwrap_or_else(|| Err(io::Error::other(format!("{} is not installed", product.name())))) {
            Ok(answer) => record(analysis, answer),
            Err(error) => drop(analysis.startup.insert(Startup::NotChecked(error.to_string()))),
        }
        analysis.findings.sort_by_key(|finding| finding.impact);
    }

    fn answer(&self, analysis: &Analysis, server: Server) -> io::Result<Answer> {
        let product = analysis.product;
        let (_, entries, start) = steps(analysis.product);
        let scratch = tempfile::tempdir()?;
        let trial = Trial { servers: self, program: &server.program.clone(), product, directory: scratch.path() };
        let mut entries = entries(analysis, &mut StandIns::new(scratch.path()))?;
        let mut refused = compatibility::assignments(analysis);
        refused.retain(|one| server.release.is_some_and(|release| !one.is_accepted_by(release)));
        let is_refused = |entry: &Entry| {
            refused.iter().any(|one| Some(&one.at) == entry.at.as_ref() && one.name.eq_ignore_ascii_case(&entry.name))
        };
        entries.retain(|entry| !is_refused(entry));
        let mut answer = Answer { server, omitted: refused.into_iter().map(|one| one.name).collect(), refusal: None };
        for _ in (0..MAX_STARTS).take_while(|_| Instant::now() < self.deadline) {
            let Some(Refusal { quoted, entry, is_unknown_name }) = start(&trial, &entries)? else { return Ok(answer) };
            let entry = entry.filter(|at| *at < entries.len()).map(|at| entries.remove(at));
            match (entry.as_ref().map(|entry| entry.objection), is_unknown_name) {
                (Some(Objection::Placeholder), false) => {}
                (Some(Objection::Name), true) | (Some(Objection::Value), _)
                    if is_unknown_name || is_bad_choice(&quoted) =>
                {
                    answer.omitted.extend(entry.map(|entry| entry.name))
                }
                _ => {
                    let quoted = quoted.replace(&*scratch.path().to_string_lossy(), "...");
                    let quoted = duress_logs::one_line(&quoted, MAX_QUOTED_CHARS);
                    let control = tempfile::tempdir()?;
                    if lacks_resources(&quoted) || start(&Trial { directory: control.path(), ..trial }, &[])?.is_some()
                    {
                        return Err(io::Error::other(format!("{} cannot run here: {quoted}", answer.server.name)));
                    }
                    return Ok(Answer { refusal: Some((quoted, entry)), ..answer });
                }
            }
        }
        Err(io::Error::other(format!("{} needed too many starts", answer.server.name)))
    }
}

/// Whether a server says that a value is not among those that it knows.
fn is_bad_choice(quoted: &str) -> bool {
    ["must be one of", "must be 'yes'", "invalid value", "Boolean value"].iter().any(|words| quoted.contains(words))
}

fn lacks_resources(quoted: &str) -> bool {
    ["of memory", "allocate", "no space", "shared memory", "semaphore", "ulimit", "family not"]
        .iter()
        .any(|words| quoted.to_lowercase().contains(words))
}

/// Reports the settings that the installed server once had. An input without a release is probably meant for that server.
fn report_removed(analysis: &mut Analysis, server: &Server) {
    let Some(installed) = server.release.filter(|_| analysis.launch.release.is_none()) else { return };
    for one in compatibility::assignments(analysis).iter().filter(|one| !one.is_accepted_by(installed)) {
        if installed.fork.releases().any(|older| older < installed && one.is_accepted_by(older)) {
            let releases = one.releases(analysis.product);
            let message = format!("The installed {} refuses this {}, which is for {releases}", server.name, one.name);
            analysis.report_part(&Part::new(&one.name, &one.at, message), &Guarantee::OF_DATA);
        }
    }
}

fn record(analysis: &mut Analysis, Answer { server, omitted, refusal }: Answer) {
    report_removed(analysis, &server);
    let other_release = analysis.launch.release.filter(|release| !server.is_of(*release));
    // An image that is not known can have any release.
    let is_unknown_image =
        analysis.launch.is_container && analysis.launch.release.is_none() && server.release.is_some();
    let server = server.name;
    let Some((quoted, entry)) = refusal else {
        for line in std::mem::take(&mut analysis.unrecognized) {
            analysis.findings.retain(|one| one.location.as_ref() != Some(&line.at) || one.setting != line.name);
            let message = format!("The installed {server} accepts this {}, but no rule knows its effect", line.name);
            analysis.report_part(&Part::new(&line.name, &line.at, message), &Guarantee::OF_DATA);
        }
        analysis.startup.insert(match other_release {
            Some(release) => Startup::NotChecked(format!("{release} is not installed")),
            None => Startup::Checked { server, omitted },
        });
        return;
    };
    let whole = analysis.launch.workload.as_ref().map(|workload| workload.at.clone());
    let whole = whole.unwrap_or_else(|| Location { file: Path::new(&analysis.file_name()).into(), line: 1 });
    let (name, at) = entry.and_then(|entry| Some((entry.name, entry.at?))).unwrap_or(("startup".into(), whole));
    let message = format!("The installed {server} refuses to start: {}", quoted.trim().trim_end_matches('.'));
    analysis.findings.retain(|one| !one.can_be_trusted || one.location.as_ref() != Some(&at) || one.setting != name);
    // A module or Patroni's variables can supply what the sandbox lacks.
    let may_be_completed = analysis.product == Product::Patroni || analysis.settings.contains_key("loadmodule");
    if other_release.is_some() || is_unknown_image || may_be_completed {
        analysis.report_part(&Part::new(&name, &at, message), &Guarantee::OF_DATA);
    } else {
        analysis.report_at(
            Rejected,
            &name,
            &at,
            message,
            "Correct the configuration, or validate where the intended release is installed",
        );
    }
}
