//! The readers in their released form, which takes [`Options`].
//!
//! [`Columns`] has no room for a [`Directive`], so an [`Alternative`] passes one as a mapping of [`Field::Time`] to a
//! name that starts with NUL. An [`Imported`] history has its unused columns only in notes.

use std::io::Read;

use duress_core::history::Imported;

use crate::columns::{ColumnMap, Columns, Directive, MapEntry};
use crate::pairing::unused_columns::NOTE;
use crate::read::read_text;
use crate::{Field, Options, OtherReading, ReadError, ReadPlan, fast_path, input, other_readings};

impl From<&Columns> for ColumnMap {
    fn from(Columns(entries): &Columns) -> ColumnMap {
        let entry = |(field, column): &(Field, String)| {
            let directive = column.strip_prefix('\0').and_then(|entry| entry.parse().ok());
            directive.unwrap_or_else(|| MapEntry::Field(*field, column.clone()))
        };
        entries.iter().map(entry).collect()
    }
}

impl From<&ColumnMap> for Columns {
    fn from(map: &ColumnMap) -> Columns {
        let encode =
            |(directive, argument): &(Directive, String)| (Field::Time, format!("\0{}={argument}", directive.name()));
        Columns(map.fields.iter().cloned().chain(map.directives.iter().map(encode)).collect())
    }
}

impl From<&Options> for ReadPlan {
    fn from(options: &Options) -> ReadPlan {
        let &Options { format, nil_read, failed, keys, ref columns, order, excerpt, max_bytes } = options;
        ReadPlan {
            format,
            nil_read,
            failed,
            keys,
            columns: columns.into(),
            order,
            excerpt,
            max_bytes,
            reports_doubts: false,
        }
    }
}

impl From<&ReadPlan> for Options {
    fn from(plan: &ReadPlan) -> Options {
        let &ReadPlan { format, nil_read, failed, keys, ref columns, order, excerpt, max_bytes, .. } = plan;
        Options { format, nil_read, failed, keys, columns: columns.into(), order, excerpt, max_bytes }
    }
}

/// Reads a history, which may have no operations.
pub fn read(bytes: &[u8], options: &Options) -> Result<Imported, ReadError> {
    read_from(bytes, options)
}

/// Reads a history from a file or pipe; gzip, zstd and xz are recognized by their first bytes. Linear
/// in its length; the text itself is not kept.
pub fn read_from(from: impl Read, options: &Options) -> Result<Imported, ReadError> {
    let plan = options.into();
    Ok(read_text(input::open(Box::new(from), &plan)?, &plan)?.history)
}

/// Reads the text that [`fast_path::read`] kept.
pub fn read_again(text: fast_path::Text<'_>, options: &Options) -> Result<Imported, ReadError> {
    Ok(read_text(text.0, &options.into())?.history)
}

/// A way to read a history that its text does not rule out: an [`OtherReading`] with [`Options`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Alternative {
    /// A clause such as "the column path is the key".
    pub assumption: String,
    /// The flags that confirm the assumption.
    pub accept: String,
    /// The flag that rejects the assumption.
    pub reject: String,
    /// The options that read the history this way.
    pub options: Options,
    reading: OtherReading,
}

impl Alternative {
    /// See [`OtherReading::is_plausible`].
    pub fn is_plausible(&self, history: &Imported) -> bool {
        self.reading.is_plausible(history)
    }
}

/// The [other readings](other_readings) than the one that `options` gave.
pub fn alternatives(history: &Imported, options: &Options, empty_is_nil: bool) -> Vec<Alternative> {
    let notes = history.account.remarks.iter();
    let unused = notes.filter_map(|note| note.what.strip_prefix(NOTE.0)?.strip_suffix(NOTE.1));
    let unused: Vec<_> = unused.map(Into::into).collect();
    let alternative = |reading: OtherReading| {
        let OtherReading { assumption, accept, reject, plan, .. } = reading.clone();
        Alternative { assumption, accept, reject, options: (&plan).into(), reading }
    };
    other_readings(history, &unused, &options.into(), empty_is_nil).into_iter().map(alternative).collect()
}
