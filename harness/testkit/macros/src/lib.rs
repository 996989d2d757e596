//! An attribute that marks a test as ignored on machines that cannot run it.
//!
//! libtest cannot skip a test at run time, so requirements are probed at compile time.

mod probe;

use probe::{MISSING_VARIABLE, OTHERS, PACKAGED};
use proc_macro::{TokenStream, TokenTree};

/// Adds `#[ignore = "requires ..."]` to a test if one of the listed requirements is missing.
///
/// | requirement | met when |
/// |---|---|
/// | `"etcd"` | the program is on `PATH`, or in `/usr/sbin` or `/sbin` |
/// | `"/usr/lib/postgresql/*/bin/initdb"` | the file is readable; a component may end in `*` |
/// | `"$MYSQLD"` | the environment variable is set |
/// | `"a\|b"` | either requirement is met |
/// | `"root"` | the effective user is root; the test's name must end in `as_root` |
/// | `"userns"` | local clusters can run: namespaces can be created |
/// | `"fuse"` | `/dev/fuse` opens |
/// | `"ptrace"` | processes other than descendants can be traced |
/// | `"static-libc"` | `cc -static` can link |
/// | `"x86_64"` | the machine has this architecture |
///
/// Each requirement needs a row in `probe.rs`, which says how to meet it. A C compiler, a shell and the tools of a
/// minimal Linux system (coreutils, findutils, util-linux, grep, sed, tar and gzip) need not be declared.
///
/// No test is ignored when `CI` is set. `cargo xtask test` rebuilds the tests when a requirement has come or gone.
/// Plain Cargo does not notice that: pass `--include-ignored`.
#[proc_macro_attribute]
pub fn requires(arguments: TokenStream, test: TokenStream) -> TokenStream {
    let is_known = |name: &String| PACKAGED.iter().chain(OTHERS).any(|(known, _)| known == name);
    let prefix = match parse(arguments).filter(|requirements| requirements.iter().all(is_known)) {
        Some(requirements) if requirements.iter().any(|name| name == "root") && !is_named_for_root(&test) => {
            r#"compile_error!("the name of a test that requires root must end in `as_root`");"#.to_owned()
        }
        Some(requirements) => expand(&requirements, std::env::var_os("CI").is_some()),
        None => r#"compile_error!("`requires` takes strings from the tables in harness/testkit/macros/src/probe.rs");"#
            .to_owned(),
    };
    let mut output: TokenStream = prefix.parse().expect("the generated code is valid Rust");
    output.extend(test);
    output
}

/// `.ci/test-runner` sees only a test's name.
fn is_named_for_root(test: &TokenStream) -> bool {
    let mut words = test.clone().into_iter().map(|token| token.to_string());
    words.any(|word| word == "fn") && words.next().is_some_and(|name| name.ends_with("as_root"))
}

fn parse(arguments: TokenStream) -> Option<Vec<String>> {
    let is_comma = |token: &TokenTree| matches!(token, TokenTree::Punct(punct) if *punct == ',');
    let unquote = |token: TokenTree| Some(token.to_string().strip_prefix('"')?.strip_suffix('"')?.to_owned());
    let requirements: Vec<_> =
        arguments.into_iter().filter(|token| !is_comma(token)).map(unquote).collect::<Option<_>>()?;
    (!requirements.is_empty()).then_some(requirements)
}

/// Returns the code that precedes the test.
fn expand(requirements: &[String], in_ci: bool) -> String {
    // `option_env!` makes Cargo track a variable; reading it inside the macro does not.
    let mut code = format!("const _: [Option<&str>; 2] = [option_env!(\"CI\"), option_env!({MISSING_VARIABLE:?})];");
    let missing: Vec<&str> =
        requirements.iter().map(String::as_str).filter(|name| !in_ci && !probe::is_met(name)).collect();
    if !missing.is_empty() {
        code += &format!("#[ignore = {:?}]", format!("requires {}", missing.join(", ")));
    }
    code
}

#[cfg(test)]
mod tests {
    use super::expand;
    use super::probe::is_met;

    #[test]
    fn probes_programs_paths_and_variables() {
        for present in ["sh", "/bin/sh", "/b*/sh", "$PATH", "no-such-program|sh"] {
            assert!(is_met(present), "{present}");
        }
        for missing in ["no-such-program", "/bin/no-such-*", "/no-such/*/sh", "$NO_SUCH_VARIABLE"] {
            assert!(!is_met(missing), "{missing}");
        }
    }

    #[test]
    fn missing_requirements_ignore_the_test_except_in_ci() {
        let requirements = ["sh", "no-such-program", "$NO_SUCH_VARIABLE"].map(String::from);
        assert!(expand(&requirements, false).ends_with(r#"#[ignore = "requires no-such-program, $NO_SUCH_VARIABLE"]"#));
        assert!(!expand(&requirements, true).contains("ignore"));
        assert!(!expand(&requirements[..1], false).contains("ignore"));
    }
}
