//! Reads JSON as the EDN values that it was written from: the keys of objects become keywords.

use super::{Edn, SyntaxError};
use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use std::fmt;

/// Reads the value that begins at a byte offset. Also returns the offset of its end.
pub(super) fn value(text: &str, at: usize) -> Result<(Edn, usize), SyntaxError> {
    let rest = &text[at..];
    let mut values = serde_json::Deserializer::from_str(rest).into_iter::<Edn>();
    let e = match values.next() {
        Some(Ok(value)) => return Ok((value, at + values.byte_offset())),
        Some(Err(e)) => e,
        None => return Err(SyntaxError { what: "a value is missing".into(), at, is_cut: true }),
    };
    let lines = rest.split_inclusive('\n').take(e.line().saturating_sub(1));
    let at = at + lines.map(str::len).sum::<usize>() + e.column().saturating_sub(1);
    let at = (0..=at).rfind(|at| text.is_char_boundary(*at)).unwrap_or(0);
    // The parser counts lines from the beginning of the value.
    let why = e.to_string();
    let why = why.split(" at line ").next().unwrap_or_default();
    Err(SyntaxError { what: format!("invalid JSON: {why}"), at, is_cut: e.is_eof() })
}

impl<'de> Deserialize<'de> for Edn {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Any)
    }
}

struct Any;

impl<'de> Visitor<'de> for Any {
    type Value = Edn;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_unit<E>(self) -> Result<Edn, E> {
        Ok(Edn::Nil)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Edn, E> {
        Ok(Edn::Bool(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Edn, E> {
        Ok(Edn::Integer(value))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Edn, E> {
        Ok(value.try_into().map_or_else(|_| Edn::Number(value.to_string().into()), Edn::Integer))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Edn, E> {
        // JSON has one kind of number, so 5.0 is 5.
        let whole = (value.abs() < 1e15).then(|| value.to_string().parse().ok()).flatten();
        Ok(whole.map_or(Edn::Float(value), Edn::Integer))
    }

    fn visit_str<E>(self, value: &str) -> Result<Edn, E> {
        Ok(Edn::Text(value.into()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Edn, A::Error> {
        let mut values = Vec::new();
        while let Some(value) = list.next_element()? {
            values.push(value);
        }
        values.shrink_to_fit();
        Ok(Edn::List(values))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Edn, A::Error> {
        let mut entries = Vec::new();
        while let Some((key, value)) = map.next_entry()? {
            entries.push((Edn::Keyword(key), value));
        }
        Ok(Edn::Map(entries))
    }
}
