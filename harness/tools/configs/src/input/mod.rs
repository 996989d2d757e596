//! Finds the configurations in a file as operators hold it: a product's own file, the settings that a running server
//! printed, Kubernetes manifests, a Compose file or a systemd unit.

mod columns;
mod compose;
mod dump;
mod excerpt;
mod files;
mod foreign;
mod inventory;
mod kubernetes;
mod process;
mod scripts;
mod server;
mod shell;
#[cfg(test)]
mod shell_tests;
mod systemd;

use std::path::{Path, PathBuf};

pub(crate) use self::compose::variables_at;
use self::excerpt::Excerpt;
pub(crate) use self::files::shortened;
use self::files::{Context, File, FileSystem};
use self::inventory::Inventory;
use crate::detect::{detect, is_scenario, readable_text};
use crate::launch::Launch;
use crate::source::{Loader, Overlay, Text};
use crate::{Analysis, Error, Location, Product};

/// Finds the processes in the files of one platform.
type Reader = for<'a> fn(&[Text<'_>], &'a Context) -> Result<Inventory<'a>, Error>;

/// Analyzes each configuration in `contents`, which was read from `path`. The result is empty for a scenario, and for a
/// file that is not recognized. A directory has no contents, and stands for its Compose project.
///
/// `product` names the product of a plain file, and selects among the products in other inputs. The file of a known
/// product without rules is an [`Error`] that says what to do instead.
pub fn read(path: &Path, contents: &[u8], product: Option<Product>) -> Result<Vec<Analysis>, Error> {
    read_with(path, contents, product, &Context::default())
}

/// Like [`read`], but opens no other file: a configuration with includes is undetermined.
pub fn read_isolated(path: &Path, contents: &[u8], product: Option<Product>) -> Result<Vec<Analysis>, Error> {
    read_with(path, contents, product, &Context { is_isolated: true, ..Context::default() })
}

/// One file for [`read_all`].
#[derive(Clone, Default)]
pub struct Input {
    pub path: PathBuf,
    pub contents: Vec<u8>,
    pub product: Option<Product>,
    /// Whether the scripts that decide a server's settings run in a sandbox. Otherwise nothing is executed.
    pub runs_scripts: bool,
}

impl Input {
    fn start(&self) -> Location {
        Location { file: self.path.as_path().into(), line: 1 }
    }
}

/// Like [`read`], for any number of files. Kubernetes manifests see each other's objects, and Compose files are merged.
/// Among several files, one that is not recognized is an [`Error`].
pub fn read_all(inputs: &[Input]) -> Result<Vec<Analysis>, Error> {
    read_edited(inputs, &Overlay::new())
}

/// Like [`read_all`], with other contents for some of the files that the inputs name.
pub(crate) fn read_edited(inputs: &[Input], overlay: &Overlay) -> Result<Vec<Analysis>, Error> {
    let runs_scripts = inputs.iter().any(|input| input.runs_scripts);
    let context = || Context { overlay: overlay.clone(), runs_scripts, ..Context::default() };
    let texts: Vec<_> = inputs.iter().map(|input| readable_text(&input.contents)).collect();
    let sources: Vec<_> = inputs.iter().map(Input::start).zip(texts.iter().map(String::as_str)).collect();
    let reader: Option<Reader> = match &texts[..] {
        [] | [_] => None,
        all if all.iter().all(|text| kubernetes::is_manifest(text)) => {
            kubernetes::are_disjoint(&sources).then_some(kubernetes::read)
        }
        _ => compose::are_one_project(&sources).then_some(compose::read),
    };
    if let Some(reader) = reader {
        inputs.iter().try_for_each(|input| Loader::open(&input.path, &input.contents).map(drop))?;
        let context = context();
        let paths = Vec::from_iter(inputs.iter().map(|input| &*input.path));
        let mut analyses = analyze(reader(&sources, &context)?, &paths, inputs[0].product, &context)?;
        analyses.iter_mut().for_each(|analysis| analysis.launch.is_merged = true);
        return Ok(analyses);
    }
    let read = |input: &Input| match read_with(&input.path, &input.contents, input.product, &context())? {
        found if found.is_empty() && inputs.len() > 1 => {
            Err(Error::new(&input.start(), "the file was not recognized as a configuration file"))
        }
        found => Ok(found),
    };
    Ok(inputs.iter().map(read).collect::<Result<Vec<_>, _>>()?.concat())
}

fn read_with(
    path: &Path,
    contents: &[u8],
    product: Option<Product>,
    context: &Context,
) -> Result<Vec<Analysis>, Error> {
    let file = &Location { file: path.into(), line: 1 };
    let text = readable_text(contents);
    if product.is_none() && is_scenario(&text) {
        return Ok(Vec::new());
    }
    let reader: Reader = match &text {
        text if kubernetes::is_manifest(text) => kubernetes::read,
        text if systemd::is_unit(text) => |sources, context| systemd::read(&sources[0].0, sources[0].1, context),
        text if compose::is_project(text) || path.is_dir() => compose::read,
        text => return read_settings(file, contents, text, product, context),
    };
    Loader::open(path, contents)?;
    analyze(reader(&[(file.clone(), &text)], context)?, &[path], product, context)
}

fn analyze(
    inventory: Inventory<'_>,
    paths: &[&Path],
    product: Option<Product>,
    context: &Context,
) -> Result<Vec<Analysis>, Error> {
    let file = &Location { file: paths[0].into(), line: 1 };
    let analyses = inventory.analyze(paths, product, context)?;
    if !context.charge(0) {
        return Err(Error::new(
            file,
            format!("the variables and files expand to more than {} MiB", Context::MAX_BYTES >> 20),
        ));
    }
    if analyses.is_empty() {
        let product = product.map_or("a supported product", Product::name);
        let message = format!(
            "the input has no ConfigMap, Secret, container or command that configures {product}. If an operator or a \
             script generates the settings, validate those of a running server"
        );
        return Err(Error::new(file, message));
    }
    Ok(analyses)
}

/// Reads a product's own file, or a listing.
fn read_settings(
    file: &Location,
    contents: &[u8],
    text: &str,
    product: Option<Product>,
    context: &Context,
) -> Result<Vec<Analysis>, Error> {
    let path = &*file.file;
    let listings = dump::excerpts(file, text)?;
    if listings.first().is_some_and(|one| product.is_none_or(|product| product == one.product)) {
        Loader::open(path, contents)?;
        return listings.iter().map(|listing| listing.analyze(path)).collect();
    }
    if let Some(message) = foreign::describe(path, text) {
        return Err(Error::new(file, message));
    }
    let Some(product) = product.or_else(|| detect(path, contents)) else { return Ok(Vec::new()) };
    let (mut loader, source) = Loader::open(path, contents)?;
    if context.is_isolated {
        let mut excerpt = Excerpt::new(product);
        excerpt.append(path, &File::new(path, &source.text), &FileSystem::new(context));
        return Ok(vec![excerpt.analyze(path)?]);
    }
    loader.overlay.clone_from(&context.overlay);
    Ok(vec![crate::apply_rules(product, &source, loader, Launch::default())?])
}
