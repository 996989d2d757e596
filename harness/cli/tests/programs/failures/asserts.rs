//! A sidecar with assertions of the Antithesis SDK for Rust. `.ci/run` builds it outside the workspace.

use antithesis_sdk::prelude::*;
use serde_json::json;

fn main() {
    antithesis_init();
    println!("{}", antithesis_sdk::random::get_random());
    let is_first_start = std::fs::File::create_new("sidecar-started").is_ok();
    assert_always!(!is_first_start, "rust: the first start fails", &json!({"start": 1}));
    assert_sometimes!(!is_first_start, "rust: restarted", &json!({}));
    if std::env::args().count() > 1 {
        assert_always!(true, "rust: has arguments", &json!({}));
        assert_unreachable!("rust: unreachable", &json!({}));
    }
}
