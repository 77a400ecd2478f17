//! Explains why a text is not YAML: usual mistakes are named (`typos.rs`).

use super::diagnostic::{Diagnostic, Span};
use super::typos::{self, Typo};

/// The error for a text in which the parser stopped at `at`, with `info` as its reason.
pub(crate) fn explain(text: &str, at: Span, info: &str) -> Diagnostic {
    let Some(Typo { from, to, wrong, help }) = typos::near(text, at.start as usize) else {
        return Diagnostic::error(format!("this is not YAML: {info}")).at(at);
    };
    let span = Span::new(at.file, from, to);
    Diagnostic::error(format!("this is not YAML: {wrong}")).at(span).help(help)
}

#[cfg(test)]
mod tests {
    use crate::rules::compile;

    #[test]
    fn the_line_of_the_typo_is_named_and_what_to_write() {
        for (line, column, wrong, help) in [
            ("  n: 1\n\tm: 2", 1, "indented with a tab", "indent with spaces"),
            ("  n: [::1]:2380", 6, "an address in brackets", "write \"[::1]:2380\""),
            ("  n: { a: [fd00::1]:1 }", 11, "an address in brackets", "write \"[fd00::1]:1\""),
            ("  size: >100", 9, "`>100` needs quotes", "write \">100\""),
            ("  n: { size: >100 }", 14, "`>100` needs quotes", "write \">100\""),
            ("```yaml\na: 1\n```", 1, "marks code in Markdown", "remove the lines"),
            ("seed:\u{a0}7\nrules: []", 6, "U+00A0 looks like a space", "write a space"),
            ("name: cut: the leader", 7, "a colon and a space", "write \"cut: the leader\""),
        ] {
            let text = format!("{line}\n");
            let report = compile("x", &text, &[]).expect_err(line);
            let found = &report.diagnostics()[0];
            let place = report.place(found).expect("a place");
            assert!(found.message.contains(wrong), "{line}: {}", found.message);
            assert!(found.help.as_ref().is_some_and(|it| it.starts_with(help)), "{line}");
            assert_eq!(place.column, column, "{line}");
        }
    }
}
