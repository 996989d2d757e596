//! The pages of `duress serve` that no run has written.

use std::fmt::Write;
use std::time::Duration;

use duress_fault::Kind;
use duress_report::ci::encoded;
use duress_report::html::{Escaped, NO_ICON, STYLE};

use super::store::{Search, Stored};
use crate::plugs;

/// So many runs stand on a page.
const SHOWN: usize = 200;

const OUTCOMES: [&str; 6] = ["bug", "unavailable", "inconclusive", "infrastructure", "ok", "unfinished"];

fn page(title: &str, body: &str) -> String {
    format!(
        "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\"><meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\
         {NO_ICON}<title>{}</title><style>{STYLE}</style></head><body>{body}</body></html>\n",
        Escaped(title)
    )
}

/// The runs that fit a search.
pub(super) fn list(runs: &[Stored], search: &Search, took: Duration, secret: &str) -> String {
    let number = search.page;
    let mut body = format!(
        "<main><h1>Runs</h1>\n<form class=\"search\"><input type=\"search\" name=\"q\" value=\"{}\" placeholder=\"words of the scenario\" \
         aria-label=\"words\" autofocus>",
        Escaped(&search.q)
    );
    let targets = plugs::kits().map(|kit| kit.target().name());
    choice(&mut body, "outcome", &search.outcome, OUTCOMES.into_iter());
    choice(&mut body, "target", &search.target, targets);
    choice(&mut body, "fault", &search.fault, Kind::ALL.iter().map(|(kind, _)| kind.name()));
    for (name, day) in [("from", &search.from), ("to", &search.to)] {
        let _ = write!(body, " <label>{name} <input type=\"date\" name=\"{name}\" value=\"{}\"></label>", Escaped(day));
    }
    let _ = write!(
        body,
        " <button>Find</button> <span class=\"subject\">{} found in {:.0} ms</span></form>\n\
         <form action=\"/compare\"><table class=\"list\"><tr><th>when (UTC)</th><th>scenario</th><th>outcome</th><th></th><th>compare</th></tr>\n",
        runs.len(),
        took.as_secs_f64() * 1e3
    );
    for run in runs.iter().skip(number * SHOWN).take(SHOWN) {
        let Stored { scenario, time, .. } = run;
        let verdict = run.verdict.map_or("unknown".into(), |verdict| verdict.to_string());
        let place = format!("{scenario}/{time}");
        let open = if run.verdict.is_some() || run.outcome != "unfinished" {
            format!("/runs/{place}/report.html")
        } else {
            format!("/live/{place}")
        };
        let replay = run.finding.as_ref().map_or_else(String::new, |file| {
            format!(" <button form=\"replay\" name=\"file\" value=\"{file}\" onclick=\"this.form.run.value='{place}'\">replay</button>")
        });
        let _ = writeln!(
            body,
            "<tr class=\"{verdict}\"><td>{time}</td><td><a href=\"{open}\">{scenario}</a></td><td><b>{}</b></td>\
             <td><a href=\"/bundle/{place}\">bundle</a> <a href=\"/runs/{place}/scenario.yaml\">scenario</a> \
             <button form=\"again\" name=\"time\" value=\"{time}\" onclick=\"this.form.scenario.value='{scenario}'\">run again</button>{replay}</td>\
             <td><input type=\"radio\" name=\"run\" value=\"{place}\"> <input type=\"radio\" name=\"with\" value=\"{place}\"></td></tr>",
            run.outcome
        );
    }
    let _ = write!(
        body,
        "</table>{}<button>Compare two</button></form>\n\
         <form id=\"again\" method=\"post\" action=\"/again\"><input type=\"hidden\" name=\"secret\" value=\"{secret}\"><input type=\"hidden\" name=\"scenario\"></form>\n\
         <form id=\"replay\" method=\"post\" action=\"/replay\"><input type=\"hidden\" name=\"secret\" value=\"{secret}\"><input type=\"hidden\" name=\"run\"></form></main>",
        if runs.is_empty() { "<p>There is none.</p>" } else { "" }
    );
    if runs.len() > (number + 1) * SHOWN {
        let Search { q, outcome, target, fault, from, to, .. } = search;
        let asked = [("q", q), ("outcome", outcome), ("target", target), ("fault", fault), ("from", from), ("to", to)];
        let asked = asked.iter().filter(|(_, value)| !value.is_empty());
        let asked: String = asked.map(|(name, value)| format!("{name}={}&amp;", encoded(value))).collect();
        let query = format!("{asked}page={}", number + 1);
        let _ = write!(body, "<main><p><a href=\"/?{query}\">older ones</a></p></main>");
    }
    page("Duress: runs", &body)
}

/// A list of which one can be chosen, or none.
fn choice<'n>(body: &mut String, name: &str, chosen: &str, all: impl Iterator<Item = &'n str>) {
    let _ = write!(body, " <select name=\"{name}\" aria-label=\"{name}\"><option value=\"\">any {name}</option>");
    for one in all {
        let selected = if one == chosen { " selected" } else { "" };
        let _ = write!(body, "<option{selected}>{one}</option>");
    }
    body.push_str("</select>");
}

/// What a program said.
pub(super) fn said(title: &str, words: &str) -> String {
    page(
        title,
        &format!(
            "<main><h1>{}</h1>\n<pre>{}</pre>\n<p><a href=\"/\">All runs</a></p></main>",
            Escaped(title),
            Escaped(words)
        ),
    )
}

/// Two reports beside each other.
pub(super) fn compare(one: &str, other: &str) -> String {
    let frame = |run: &str| {
        format!(
            "<iframe src=\"/runs/{0}/report.html\" title=\"{0}\" style=\"flex:1;border:0;border-right:1px solid #8888\"></iframe>",
            Escaped(run)
        )
    };
    page("Duress: two runs", &format!("<div style=\"display:flex;height:100vh\">{}{}</div>", frame(one), frame(other)))
}

/// A run while it goes on.
pub(super) fn live(run: &str) -> String {
    let body = format!(
        "<main><h1>{0}</h1><p class=\"subject\">Under way. <a href=\"/\">All runs</a></p>\n<table class=\"facts\" id=\"seen\"></table>\n\
         <script>const seen = document.getElementById('seen');\n\
         const source = new EventSource('/events/{0}');\n\
         source.onmessage = (event) => {{ const now = JSON.parse(event.data);\n\
         if (now.over) {{ source.close(); location = '/runs/{0}/report.html'; return; }}\n\
         seen.replaceChildren(...Object.entries(now).map(([name, value]) => {{ const row = seen.insertRow(); const head = document.createElement('th');\n\
         head.textContent = name; row.append(head); row.insertCell().textContent = value; return row; }})); }};</script></main>",
        Escaped(run)
    );
    page(&format!("Duress: {run}"), &body)
}
