//! Describes why a body cannot be read, in the terms of its author: fields, and not columns.

use crate::types::text::brief;

/// Returns the message for an `error` in the JSON `text`.
pub(super) fn describe(error: &serde_json::Error, text: &[u8]) -> String {
    let line = error.line();
    let column = error.column();
    let message = error.to_string();
    let what = message.strip_suffix(&format!(" at line {line} column {column}")).unwrap_or(&message);
    if text.trim_ascii().is_empty() {
        return "the body is empty; send a JSON object".to_owned();
    }
    if error.is_eof() {
        return "the body ends in the middle of its JSON; send all of it".to_owned();
    }
    if !error.is_data() {
        return format!("the body is not valid JSON (byte {column} of line {line}): {what}");
    }
    if what.starts_with("unknown field `metadata`") {
        return "only a single payment, charge or refund has `metadata`. For a hold, send it with the charge, and in a \
                batch, with each payment"
            .to_owned();
    }

    let lines_before = text.split_inclusive(|byte| *byte == b'\n').take(line.saturating_sub(1));
    let read = lines_before.map(<[u8]>::len).sum::<usize>() + column;
    let read = text.get(..read).unwrap_or(text);
    // If the last value of an object is rejected after it was read, the parser has passed the closing brace.
    let read = read.strip_suffix(b"}").filter(|_| !what.starts_with("missing field")).unwrap_or(read);
    match path_at_end(read) {
        path if path.is_empty() => what.to_owned(),
        path => format!("{what} (in `{}`)", brief(&path, 80)),
    }
}

/// A step into a JSON value.
enum PathStep {
    Item(usize),
    /// A field of an object, or `None` between two fields.
    Field(Option<String>),
}

/// Returns the path of the value in which the beginning of a JSON text ends, such as `transfers[2].amount`.
fn path_at_end(text: &[u8]) -> String {
    let mut steps = Vec::new();
    let mut string = Vec::new();
    let mut is_in_string = false;
    let mut is_escaped = false;
    for &byte in text {
        match (byte, steps.last_mut()) {
            (b'"', _) if !is_escaped => {
                is_in_string = !is_in_string;
                if is_in_string {
                    string.clear();
                }
            }
            _ if is_in_string => string.push(byte),
            (b'[', _) => steps.push(PathStep::Item(0)),
            (b'{', _) => steps.push(PathStep::Field(None)),
            (b']' | b'}', _) => _ = steps.pop(),
            (b':', Some(PathStep::Field(name))) => *name = Some(String::from_utf8_lossy(&string).into_owned()),
            (b',', Some(PathStep::Field(name))) => *name = None,
            (b',', Some(PathStep::Item(index))) => *index += 1,
            _ => {}
        }
        is_escaped = byte == b'\\' && !is_escaped;
    }
    let text_of = |step| match step {
        PathStep::Item(index) => Some(format!("[{index}]")),
        PathStep::Field(name) => name.map(|name| format!(".{name}")),
    };
    steps.into_iter().filter_map(text_of).collect::<String>().trim_start_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[expect(dead_code, reason = "only errors are read")]
    struct Order {
        count: u8,
        note: Option<String>,
        parts: Option<Vec<Order>>,
    }

    fn message(text: &[u8]) -> Option<String> {
        serde_json::from_slice::<Order>(text).err().map(|error| describe(&error, text))
    }

    const NESTED: &str = "{\"count\":1,\n\"parts\":[{\"count\":1,\"note\":\"é\\\":[{,\\\\\"},\n{\"count\":300}]}";

    #[test]
    fn a_mistake_is_named_by_its_field() {
        for (text, expected) in [
            (r#"{"count":"1"}"#, "invalid type: string \"1\", expected u8 (in `count`)"),
            (r#"{"note":"a"}"#, "missing field `count`"),
            (r#"{"count":1,"nite":2}"#, "unknown field `nite`, expected one of `count`, `note`, `parts`"),
            (r#"{"parts":[{"count":1},{}]}"#, "missing field `count` (in `parts[1]`)"),
            (NESTED, "invalid value: integer `300`, expected u8 (in `parts[1].count`)"),
            (r#"{"count":1,}"#, "the body is not valid JSON (byte 12 of line 1): trailing comma"),
            (r#"{"count":1"#, "the body ends in the middle of its JSON; send all of it"),
            ("\n", "the body is empty; send a JSON object"),
        ] {
            assert_eq!(message(text.as_bytes()).unwrap(), expected);
        }
    }

    #[test]
    fn a_last_value_that_is_rejected_after_it_was_read_is_named() {
        #[derive(Debug, Deserialize)]
        #[serde(try_from = "u8")]
        struct Rejected;

        impl TryFrom<u8> for Rejected {
            type Error = &'static str;

            fn try_from(_: u8) -> Result<Self, Self::Error> {
                Err("too many")
            }
        }

        let text = br#"[{"count":1}]"#;
        let error = serde_json::from_slice::<Vec<std::collections::BTreeMap<String, Rejected>>>(text).unwrap_err();
        assert_eq!(describe(&error, text), "too many (in `[0].count`)");
    }

    #[test]
    fn no_change_of_one_byte_brings_a_panic_or_the_position_of_the_parser() {
        for (place, byte) in (0..NESTED.len()).flat_map(|place| (0..=u8::MAX).map(move |byte| (place, byte))) {
            let mut text = NESTED.as_bytes().to_vec();
            text[place] = byte;
            assert!(message(&text).is_none_or(|message| !message.contains(" at line ")), "{text:?}");
        }
    }
}
