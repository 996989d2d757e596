//! Finds the next page of a list, and the signs that a response is only one page.

use duress_core::history::Function;
use duress_core::plugin::{OptionError, Opts};
use hyper::Uri;
use hyper::header::LINK;
use hyper::http::response::Parts;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::pointers::{Invalid, pointer};

/// The objects in which web frameworks describe a page.
const ENVELOPES: &[&str] = &["", "/meta", "/links", "/_links", "/pagination", "/paging", "/pageInfo"];
/// The fields that are set if more pages follow, in lower case and without underscores.
const NEXT_FIELDS: &[&str] = &[
    "hasmore",
    "hasnext",
    "hasnextpage",
    "more",
    "next",
    "nextcursor",
    "nextpage",
    "nextpagetoken",
    "nextpageurl",
    "nexttoken",
];
/// The fields that count the elements of all pages, in the same form.
const TOTAL_FIELDS: &[&str] = &["count", "total", "totalcount", "totalelements", "totalitems"];

/// How the next page is requested.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) enum Pages {
    /// By a `Link` header, if there is one (RFC 8288).
    #[default]
    Link,
    /// By the URL at this pointer.
    Url(String),
    /// By a query parameter that takes the value at a pointer.
    Cursor { pointer: String, parameter: String },
    /// By a query parameter that takes the number of elements so far.
    Offset(String),
    /// By a query parameter that takes the page's number.
    Number(String),
}

/// A response to a request for a list.
pub(super) struct Page<'a> {
    pub(super) uri: &'a Uri,
    pub(super) head: &'a Parts,
    /// Null if the body is not JSON.
    pub(super) json: &'a Json,
    /// Starts at 1.
    pub(super) number: usize,
    /// The number of elements on this page and all earlier ones.
    pub(super) total: usize,
    pub(super) is_empty: bool,
}

impl Pages {
    /// Validates the option `pages`.
    pub(super) fn parse(function: Function, options: &Opts, invalid: Invalid<'_>) -> Result<Pages, OptionError> {
        let Some(pages) = options.group("pages") else { return Ok(Pages::Link) };
        if !function.is_read() && function.name() != "pending" {
            return Err(invalid("pages", "only a read has pages".into()));
        }
        let next = pointer(pages, "next", &|option, reason| invalid(&format!("pages.{option}"), reason))?;
        let [cursor, offset, number] =
            ["cursor", "offset", "number"].map(|name| pages.maybe_text(name).map(ToString::to_string));
        match (next, cursor, offset, number) {
            (Some(pointer), None, None, None) => Ok(Pages::Url(pointer)),
            (Some(pointer), Some(parameter), None, None) => Ok(Pages::Cursor { pointer, parameter }),
            (None, None, Some(parameter), None) => Ok(Pages::Offset(parameter)),
            (None, None, None, Some(parameter)) => Ok(Pages::Number(parameter)),
            _ => Err(invalid("pages", "these options do not describe one kind of pages".into())
                .suggest("set `next`, `next` and `cursor`, `offset`, or `number`")),
        }
    }

    /// Whether the last page is known only by the empty or missing one after it.
    pub(super) fn is_counted(&self) -> bool {
        matches!(self, Pages::Offset(_) | Pages::Number(_))
    }

    /// The path and query of the page after this one.
    pub(super) fn next(&self, page: &Page<'_>) -> Option<String> {
        let text_at = |pointer: &str| match page.json.pointer(pointer)? {
            Json::String(text) => Some(text.clone()).filter(|text| !text.is_empty()),
            Json::Number(number) => Some(number.to_string()),
            _ => None,
        };
        match self {
            Pages::Link => next_link(page.head).map(|link| resolve(page.uri, link)),
            Pages::Url(pointer) => text_at(pointer).map(|link| resolve(page.uri, &link)),
            // A server may return a cursor even at the end of the list.
            Pages::Cursor { pointer, parameter } => {
                Some(with_parameter(page.uri, parameter, &text_at(pointer)?)).filter(|next| *page.uri != next.as_str())
            }
            _ if page.is_empty => None,
            Pages::Offset(parameter) => Some(with_parameter(page.uri, parameter, &page.total.to_string())),
            Pages::Number(parameter) => Some(with_parameter(page.uri, parameter, &(page.number + 1).to_string())),
        }
    }
}

impl Page<'_> {
    /// A header or a field that suggests further elements, although this page is the last one that was requested.
    pub(super) fn sign_of_more(&self) -> Option<String> {
        if next_link(self.head).is_some() {
            return Some("Link".into());
        }
        let envelopes = ENVELOPES.iter().filter_map(|pointer| self.json.pointer(pointer)?.as_object());
        let suggests_more = |(name, value): &(&String, &Json)| {
            let name = name.replace('_', "").to_ascii_lowercase();
            let is_set = !value.is_null() && *value != false && *value != "" && *value != 0;
            let exceeds = value.as_u64().is_some_and(|total| total > self.total as u64);
            (is_set && !self.is_empty && NEXT_FIELDS.contains(&&*name)) || (exceeds && TOTAL_FIELDS.contains(&&*name))
        };
        envelopes.flatten().find(suggests_more).map(|(name, _)| name.clone())
    }
}

/// The target of the link with the relation `next`.
pub(super) fn next_link(head: &Parts) -> Option<&str> {
    let headers = head.headers.get_all(LINK).iter().filter_map(|links| links.to_str().ok());
    let mut links = headers.flat_map(|links| links.split('<')).filter_map(|link| link.split_once('>'));
    let is_next = |(_, parameters): &(&str, &str)| {
        let relations = parameters.split([';', ',']).filter_map(|part| part.trim().strip_prefix("rel="));
        relations.flat_map(|names| names.trim_matches('"').split(' ')).any(|name| name == "next")
    };
    links.find(is_next).map(|(target, _)| target)
}

/// The path and query of a link. Its host is ignored, because a service often advertises a public name.
pub(super) fn resolve(base: &Uri, link: &str) -> String {
    let absolute = link.parse::<Uri>().ok().filter(|uri| uri.scheme().is_some());
    match absolute.as_ref().and_then(Uri::path_and_query) {
        Some(path) => path.to_string(),
        None if link.starts_with('/') => link.into(),
        None if link.starts_with('?') => format!("{}{link}", base.path()),
        None => {
            let mut directory = base.path().rsplit_once('/').unwrap_or_default().0;
            let mut link = link.trim_start_matches("./");
            while let Some(rest) = link.strip_prefix("../") {
                directory = directory.rsplit_once('/').unwrap_or_default().0;
                link = rest;
            }
            format!("{directory}/{link}")
        }
    }
}

fn with_parameter(uri: &Uri, name: &str, value: &str) -> String {
    let others = uri.query().into_iter().flat_map(|query| query.split('&'));
    let others: String =
        others.filter(|pair| pair.split('=').next() != Some(name)).flat_map(|pair| [pair, "&"]).collect();
    format!("{}?{others}{name}={}", uri.path(), utf8_percent_encode(value, NON_ALPHANUMERIC))
}
