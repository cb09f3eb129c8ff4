//! Describes why a body cannot be read, in the terms of its author: fields, and not columns.

use crate::output::json::AT_LEAST_ONE;
use crate::types::text::brief;

/// Returns the message for an `error` in the JSON `text`. `parse` returns the error of the same parser for another text.
pub(super) fn describe(
    error: &serde_json::Error,
    text: &[u8],
    parse: fn(&[u8]) -> Option<serde_json::Error>,
) -> String {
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

    // After an error, the parser still passes one comma or closing bracket. If the text fails without that character,
    // the value before it is wrong. Otherwise the mistake is in a whole object, such as two fields that conflict.
    let mut path = match read.trim_ascii_end() {
        [before @ .., b',' | b'}' | b']'] if parse(before).is_some_and(|error| error.is_data()) => path_at_end(before),
        read => path_at_end(read),
    };

    // Only a whole payment shows whether its amount may be 0.
    let is_payment = path.is_empty() || path.ends_with(']');
    if what == AT_LEAST_ONE && is_payment {
        path += if path.is_empty() { "amount" } else { ".amount" };
    }
    if path.is_empty() { what.to_owned() } else { format!("{what} (in `{}`)", brief(&path, 80)) }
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
    use serde::de::DeserializeOwned;

    use super::*;
    use crate::http::orders::new_payment::NewPayment;
    use crate::http::requests::body::Object;
    use crate::output::json::Units;

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[expect(dead_code, reason = "only errors are read")]
    struct Order {
        count: u8,
        note: Option<String>,
        parts: Option<Vec<Order>>,
    }

    fn message(text: &[u8]) -> Option<String> {
        message_of::<Order>(text)
    }

    fn message_of<T: DeserializeOwned>(text: &[u8]) -> Option<String> {
        let parse = |text: &[u8]| serde_json::from_slice::<T>(text).err();
        parse(text).map(|error| describe(&error, text, parse))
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
    fn the_order_of_the_fields_does_not_change_which_one_is_blamed() {
        for (fields, blamed) in [
            (r#""amount":0"#, "[0].amount"),
            (r#""amount":"x""#, "[0].amount"),
            (r#""amount":{"value":1}"#, "[0].amount"),
            (r#""amount":[1]"#, "[0].amount"),
            (r#""fill_to":0"#, "[0].fill_to"),
            (r#""amount":1,"all":true"#, "[0]"),
            (r#""amount":1,"of":"R-1""#, "[0]"),
            (r#""amount":1,"at":"a b""#, "[0].at"),
            (r#""amount":1,"metadata":{"a":"1","a":"2","b":"3"}"#, "[0].metadata"),
            (r#""amount":1,"metadata":{"a":"1","b":2}"#, "[0].metadata.b"),
        ] {
            let others = r#""from":"A","to":"B""#;
            for text in [format!("[{{{fields},{others}}},{{}}]"), format!("[{{{others},{fields}}}]")] {
                for text in [text.replace('}', "\n }").replace(',', " ,\n"), text] {
                    let message = message_of::<Vec<Object<Box<NewPayment>>>>(text.as_bytes()).unwrap();
                    assert!(message.ends_with(&format!("(in `{blamed}`)")), "{text}: {message}");
                }
            }
        }
    }

    #[test]
    fn an_item_that_is_rejected_after_it_was_read_is_named() {
        for text in ["[1,true,1]", "[1, true, 1]", "[1,true]"] {
            let message = message_of::<Vec<Units>>(text.as_bytes()).unwrap();
            assert!(message.ends_with("(in `[1]`)"), "{text}: {message}");
        }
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
