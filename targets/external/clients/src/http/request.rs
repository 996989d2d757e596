//! The HTTP request that a scenario declares for an operation.

mod steps;

use duress_core::history::{Function, Op, Value};
use duress_core::plugin::{OptionError, Opts};
use http_body_util::Full;
use hyper::Method;
use hyper::body::Bytes;
use hyper::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};

use self::steps::Step;
use super::pages::Pages;
use super::response::ResponseRules;
use super::watch::EventRules;
use crate::operations::WATCH;
use crate::placeholders::Context;
use crate::pointers::{Fields, Invalid};
use crate::template::{Argument, Escape, Saved, json_content, render_with, sample, verbatim};

/// The templates of a request, and the rules for reading its response.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Request {
    pub(super) method: String,
    pub(super) path: String,
    pub(super) body: Option<String>,
    pub(super) headers: Vec<(String, String)>,
    pub(super) rules: ResponseRules,
    pub(super) fields: Fields,
    pub(super) pages: Pages,
    /// The requests that precede this one.
    pub(super) before: Vec<Step>,
    /// Replaces `rules` for `watch`.
    pub(super) events: EventRules,
}

impl Request {
    /// Validates the options of one operation.
    pub(crate) fn parse(function: Function, options: &Opts, invalid: Invalid<'_>) -> Result<Request, OptionError> {
        let mut before = Vec::new();
        let mut saved = Vec::new();
        for (index, step) in options.list("before").iter().enumerate() {
            let invalid = |option: &str, reason| invalid(&format!("before.{index}.{option}"), reason);
            before.push(Step::parse(step, &mut saved, &invalid)?);
        }
        let mut request = Request { before, ..Request::parse_message(options, &saved, invalid)? };
        if function.name() == WATCH {
            let mut texts = request.headers.iter().map(|(_, text)| text).chain(&request.body).chain([&request.path]);
            let resumes = texts.any(|text| text.contains("{from"));
            request.events = EventRules::parse(options, resumes, invalid)?;
        } else {
            EventRules::refuse(options, invalid)?;
            request.rules = ResponseRules::parse(options, invalid)?;
            request.fields = Fields::parse(options, invalid)?;
            request.pages = Pages::parse(function, options, invalid)?;
        }
        Ok(request)
    }

    /// Validates the method, the path, the headers and the body. `saved` has a sample of each saved value.
    fn parse_message(options: &Opts, saved: &Saved, invalid: Invalid<'_>) -> Result<Request, OptionError> {
        let example = "write it like `GET /kv/{key}`";
        let line = options
            .maybe_text("request")
            .ok_or_else(|| invalid("request", "a value is required".into()).suggest(example))?;
        let (method, target) = line
            .split_once(' ')
            .filter(|(method, path)| path.starts_with('/') && method.chars().all(|c| c.is_ascii_uppercase()))
            .ok_or_else(|| invalid("request", format!("{line:?} is not a method and a path")).suggest(example))?;
        let mut request = Request { method: method.into(), path: target.trim().into(), ..Request::default() };
        // Building after each part attributes an error to that part.
        request.build(&sample(), saved).map_err(|reason| invalid("request", reason))?;
        request.headers =
            options.pairs("headers").iter().map(|(name, text)| (name.to_string(), text.to_string())).collect();
        request.build(&sample(), saved).map_err(|reason| invalid("headers", reason))?;
        request.body = options.maybe_text("body").map(ToString::to_string);
        request.build(&sample(), saved).map_err(|reason| invalid("body", reason))?;
        Ok(request)
    }

    /// The request for `op`, without a `Host` header unless the scenario gives one.
    pub(super) fn build(&self, op: &Op, saved: &Saved) -> Result<hyper::Request<Full<Bytes>>, String> {
        let method = Method::from_bytes(self.method.as_bytes()).map_err(|e| e.to_string())?;
        let mut builder =
            hyper::Request::builder().method(method).uri(render_with(&self.path, op, saved, &percent_encoded)?);
        for (name, template) in &self.headers {
            let text = render_with(template, op, saved, &header_content)?;
            let header =
                HeaderName::from_bytes(name.as_bytes()).ok().zip(HeaderValue::from_bytes(text.as_bytes()).ok());
            let (name, value) = header.ok_or_else(|| format!("the header {name:?} cannot be sent"))?;
            builder = builder.header(name, value);
        }
        let (body, is_json) = self.render_body(op, saved)?;
        if is_json && self.content_type().is_none() {
            builder = builder.header(CONTENT_TYPE, "application/json");
        }
        builder.body(Full::from(body)).map_err(|e| e.to_string())
    }

    fn content_type(&self) -> Option<String> {
        let header = self.headers.iter().find(|(name, _)| name.eq_ignore_ascii_case(CONTENT_TYPE.as_str()));
        header.map(|(_, text)| text.to_ascii_lowercase())
    }

    /// The body, and whether it is a JSON object or array.
    pub(super) fn render_body(&self, op: &Op, saved: &Saved) -> Result<(String, bool), String> {
        let template = self.body.as_deref().unwrap_or_default();
        // The template's own text, without its placeholders.
        let skeleton = render_with(template, op, saved, &|_, _| Ok(String::new()))?;
        let is_document = skeleton.trim_start().starts_with(['{', '[']);
        let content_type = self.content_type().unwrap_or_default();
        let escape: Escape<'_> = match () {
            () if is_document || skeleton.starts_with('"') || content_type.contains("json") => &json_content,
            () if content_type.contains("x-www-form-urlencoded") && !skeleton.is_empty() => &percent_encoded,
            () if content_type.contains("xml") => &xml_content,
            () => &verbatim,
        };
        let body = render_with(template, op, saved, escape)?;
        let is_json = is_document || (body.starts_with(['{', '[']) && !matches!(op.value, Value::Text(_)));
        Ok((body, is_json))
    }
}

fn percent_encoded(argument: &Argument, _: Context<'_>) -> Result<String, String> {
    Ok(utf8_percent_encode(&argument.text, NON_ALPHANUMERIC).to_string())
}

/// Headers have no escaping, and servers trim them.
fn header_content(argument: &Argument, _: Context<'_>) -> Result<String, String> {
    let text = &argument.text;
    match text.contains(char::is_control) || text.trim() != text {
        true => Err(format!("a header cannot carry {text:?}; use the format `base64`")),
        false => Ok(text.clone()),
    }
}

fn xml_content(argument: &Argument, _: Context<'_>) -> Result<String, String> {
    let escaped = |c: char| if "&<>\"'\r".contains(c) { format!("&#{};", u32::from(c)) } else { c.to_string() };
    Ok(argument.text.chars().map(escaped).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_escaped_in_paths_headers_and_bodies() {
        let op = Op::on(Function::Write, "a/b", r#"x"&<y"#);
        for (content_type, template, expected) in [
            (None, "{value}", r#"x"&<y"#),
            (None, r#"{"k": "{key}", "s": "{value}", "v": {value}}"#, r#"{"k": "a/b", "s": "x\"&<y", "v": "x\"&<y"}"#),
            (None, r#"["f({value:sql})", {value:json}]"#, r#"["f('x\"&<y')", "x\"&<y"]"#),
            (Some("application/x-www-form-urlencoded"), "v={value}", "v=x%22%26%3Cy"),
            (Some("text/xml"), "<v>{value}</v>", "<v>x&#34;&#38;&#60;y</v>"),
        ] {
            let headers = content_type.map(|text| ("Content-Type".into(), text.into())).into_iter().collect();
            let request = Request { body: Some(template.into()), headers, ..Request::default() };
            assert_eq!(request.render_body(&op, &[]).unwrap().0, expected);
        }
        let headers = vec![("X-Value".into(), "{value}".into())];
        let request = Request { method: "PUT".into(), path: "/kv/{key}".into(), headers, ..Request::default() };
        let built = request.build(&op, &[]).unwrap();
        assert_eq!((built.uri().path(), built.headers()["x-value"].to_str().unwrap()), ("/kv/a%2Fb", r#"x"&<y"#));
        assert!(request.build(&Op::on(Function::Write, "k", "a\r\nHost: b"), &[]).is_err());
    }
}
