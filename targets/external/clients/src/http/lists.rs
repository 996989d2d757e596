//! Reads a list that may have several pages.
//!
//! Pages are not one snapshot: an insertion between two requests can shift an element into both pages, or out of both.
//! So a list of several pages is read until the next pass confirms it. That one may have further elements at its end.

use std::collections::BTreeSet;

use duress_core::history::Value;
use duress_core::history::syntax::from_exact_json;
use hyper::StatusCode;

use super::pages::Page;
use super::{Http, Reply, Request};
use crate::call::Call;
use crate::failure::Failure;
use crate::outcome::{Data, Effect, Evidence, Success};
use crate::template::Saved;

const MAX_PAGES: usize = 10_000;
const MAX_PASSES: usize = 3;
/// The field of a reply that names a sign of further pages. Checkers infer no loss from such a reply.
const INCOMPLETE: &str = "incomplete";

/// All pages of a list, read once.
struct Pass {
    elements: Vec<Value>,
    pages: usize,
    sign_of_more: Option<String>,
}

impl Http {
    /// Continues a read whose first page is `first`.
    pub(super) async fn read_list(
        &mut self,
        call: &mut Call<'_, Request>,
        saved: &Saved,
        first: Reply,
    ) -> Result<Success, Failure> {
        let template = call.template(call.op)?;
        let uri = first.uri.to_string();
        let mut pass = self.read_pages(call, saved, first).await?;
        let mut is_stable = pass.pages == 1;
        for _ in 1..MAX_PASSES {
            if is_stable {
                break;
            }
            let first = self.exchange(call, template, saved, Some(&uri), true).await?;
            let later = self.read_pages(call, saved, first).await?;
            is_stable = later.elements.starts_with(&pass.elements);
            if !is_stable {
                pass = later;
            }
        }
        if !is_stable {
            return Err(Failure::indeterminate("incomplete: the pages changed while they were read"));
        }
        if let Some(sign) = pass.sign_of_more {
            let mut fields =
                if let Value::Map(fields) = std::mem::take(&mut call.fields) { fields } else { Vec::new() };
            fields.retain(|(name, _)| *name != Value::keyword(INCOMPLETE));
            fields.push((Value::keyword(INCOMPLETE), sign.as_str().into()));
            call.fields = Value::map(fields).unwrap_or_default();
        }
        call.classify(Evidence { effect: Effect::Applied, data: Data::Typed(pass.elements.into()) })
    }

    async fn read_pages(
        &mut self,
        call: &mut Call<'_, Request>,
        saved: &Saved,
        mut reply: Reply,
    ) -> Result<Pass, Failure> {
        let template = call.template(call.op)?;
        let mut elements = Vec::new();
        let mut previous = Value::Nil;
        let mut visited = BTreeSet::new();
        for number in 1..=MAX_PAGES {
            call.page_read.notify_one();
            let Reply { uri, head, body } = &reply;
            let is_missing = number > 1 && !head.status.is_success() && !template.pages.is_counted();
            if is_missing || head.status == StatusCode::PARTIAL_CONTENT {
                let status = head.status.as_u16();
                return Err(Failure::indeterminate(format_args!("incomplete: page {number} has the status {status}")));
            }
            let evidence = template.rules.evidence(call.op, call.shape(call.op), head.status.as_u16(), body)?;
            let list = call.classify(evidence)?.into_value();
            let own = list.as_elements().unwrap_or_default();
            if list == previous && !own.is_empty() {
                return Err(Failure::indeterminate(format_args!(
                    "incomplete: {uri} repeats the previous page; check `pages`"
                )));
            }
            elements.extend_from_slice(own);
            let json = from_exact_json(body).unwrap_or_default();
            let page = Page { uri, head, json: &json, number, total: elements.len(), is_empty: own.is_empty() };
            let Some(next) = template.pages.next(&page) else {
                return Ok(Pass { sign_of_more: page.sign_of_more(), elements, pages: number });
            };
            visited.insert(uri.to_string());
            if visited.contains(&next) {
                return Err(Failure::indeterminate(format_args!(
                    "incomplete: the pages lead from {uri} back to {next}"
                )));
            }
            previous = list;
            reply = self.exchange(call, template, saved, Some(&next), true).await?;
        }
        Err(Failure::indeterminate(format_args!("incomplete: the list has more than {MAX_PAGES} pages")))
    }
}
