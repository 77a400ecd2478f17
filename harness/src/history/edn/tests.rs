//! Checks that printed values read back as the same values, and that known texts have the right
//! values.

use super::{Edn, Reader, SyntaxError};
use proptest::prelude::*;

fn read(text: &str) -> Result<Edn, SyntaxError> {
    Reader::new(text).value()
}

fn value() -> impl Strategy<Value = Edn> {
    let name = || "[a-zA-Z*!_?$%&=<>][a-z0-9.*+!_?$%&=<>:#'/-]{0,6}";
    let is_word = |name: &String| !["nil", "true", "false"].contains(&name.as_str());
    let number = prop_oneof![
        "-?[1-9][0-9]{19,30}",
        "-?[1-9][0-9]{0,5}/[1-9][0-9]{0,5}",
        "-?[1-9][0-9]{0,20}\\.[0-9]{0,5}[1-9]M",
    ];
    let leaf = prop_oneof![
        Just(Edn::Nil),
        any::<bool>().prop_map(Edn::Bool),
        any::<i64>().prop_map(Edn::Integer),
        number.prop_map(|text| Edn::Number(text.into())),
        any::<f64>().prop_filter("equal to itself", |f| !f.is_nan()).prop_map(Edn::Float),
        any::<String>().prop_map(|text| Edn::Text(text.into())),
        any::<char>().prop_map(Edn::Char),
        name().prop_map(|name| Edn::Keyword(name.into())),
        name().prop_filter("a word", is_word).prop_map(|name| Edn::Symbol(name.into())),
    ];
    leaf.prop_recursive(4, 40, 6, move |inner| {
        let tag = "[a-z][a-z.]{0,9}(/[a-zA-Z]{1,5})?";
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..6).prop_map(Edn::List),
            prop::collection::vec(inner.clone(), 0..6).prop_map(Edn::Set),
            prop::collection::vec((inner.clone(), inner.clone()), 0..4).prop_map(Edn::Map),
            (tag, inner).prop_map(|(tag, value)| Edn::Tagged(Box::new((tag.into(), value)))),
        ]
    })
}

proptest! {
    #[test]
    fn what_is_printed_reads_as_the_same_value(value in value(), other in value()) {
        let text = format!("{value} ; a comment\n #_{other} #_#_ {other} {other}");
        let mut reader = Reader::new(&text);
        prop_assert_eq!(reader.value(), Ok(value));
        prop_assert_eq!(reader.peek(), Ok(None));
    }

    #[test]
    fn any_text_is_read_or_refused_with_a_place_in_it(text in any::<String>()) {
        if let Err(wrong) = read(&text) {
            prop_assert!(wrong.at <= text.len() && text.is_char_boundary(wrong.at), "{:?}", wrong);
        }
    }

    #[test]
    fn a_text_that_is_cut_says_so(value in value(), at in any::<prop::sample::Index>()) {
        let text = format!("[{value}]");
        let mut at = at.index(text.len());
        while !text.is_char_boundary(at) {
            at -= 1;
        }
        // A text that was cut inside a token may give another error, but is never a valid value.
        prop_assert!(read(&text[..at]).is_err());
    }
}

/// Texts as Clojure prints them, and the same values in their shortest form.
#[test]
fn texts_of_clojure_read_as_what_they_say() {
    let same = [
        (
            r#""a\tb\n\"c\" \\ \u00e9 \101 \ud83d\ude00 \f\b""#,
            r#""a\tb\n\"c\" \\ é A 😀 \u000c\u0008""#,
        ),
        ("{:a 1, :b [2 (3)]}", "{:a 1, :b [2 [3]]}"),
        ("#:jepsen{:a 1, :_/b 2, :c/d 3}", "{:jepsen/a 1, :b 2, :c/d 3}"),
        ("#inst \"2026-01-02T03:04:05.000-00:00\"", "#inst \"2026-01-02T03:04:05.000-00:00\""),
        ("#jepsen.history.Op{:index 0}", "#jepsen.history.Op {:index 0}"),
        ("#object[java.lang.Object 0x5d2f6b2 \"x\"]", "#object [java.lang.Object 97711794 \"x\"]"),
        ("^{:line 1} [a]", "[a]"),
        ("[1 #_ 2 #_#_ 3 4 5]", "[1 5]"),
        ("12345678901234567890123N", "12345678901234567890123"),
        ("[7N +7 -7 0 -0]", "[7 7 -7 0 0]"),
        ("[1.50M 2.0M 1E+3M 100M]", "[1.5M 2M 1E+3M 100M]"),
        ("[1.0 1e3 1.5E-7 ##Inf ##-Inf]", "[1.0 1000.0 1.5e-7 ##Inf ##-Inf]"),
        (r"[\a \newline \u0041 \o101 \[ \\ \,]", r"[\a \newline \A \A \[ \\ \,]"),
        ("#\"a\\d+\"", "#regex \"a\\\\d+\""),
        ("[:a/b a/b - + ->x a'b]", "[:a/b a/b - + ->x a'b]"),
    ];
    for (text, short) in same {
        let value = read(text).unwrap_or_else(|wrong| panic!("{text}: {wrong:?}"));
        assert_eq!(value.to_string(), short, "{text}");
    }
}

#[test]
fn an_error_has_its_place() {
    let wrong = [
        ("[1 2", 4, "ends within"),
        ("[1 )", 3, "`)` has no opening bracket"),
        ("{:a 1 :b}", 0, "`:b`, has no value"),
        ("[\"a\\qb\"]", 3, "not an escape"),
        ("[12x]", 1, "`12x` is not a number"),
        ("[010]", 1, "`010` is not a number"),
        ("[1/0]", 1, "`1/0` is not a number"),
        ("\\word", 0, "`\\word` is not a character"),
        ("##Big", 2, "##Inf"),
        ("#<Object x>", 0, "not a tag"),
        ("\"abc", 0, "within the text"),
        ("#_", 2, "within a value"),
    ];
    for (text, at, what) in wrong {
        let error = read(text).expect_err(text);
        assert!(error.at == at && error.what.contains(what), "{text}: {error:?}");
    }
}

#[test]
fn nesting_has_a_limit_and_no_other_cost() {
    for open in ["[", "#_", "#a ", "^", "{", "#{"] {
        let error = read(&open.repeat(1_000_000)).expect_err("too deep");
        assert!(error.what.contains("nested"), "{open}: {error:?}");
    }
}
