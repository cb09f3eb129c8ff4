//! Reads further headers of webhooks from a file, which keeps secrets off the command line.

use std::fs::File;
use std::path::Path;

use hyper::header::{HeaderMap, HeaderName, HeaderValue};

use crate::types::text_file::TextReader;

const LINE_BYTES_MAX: usize = 16 << 10;
/// Beginnings of the headers that frame or sign a request.
const RESERVED: [&str; 3] = ["content-length", "transfer-encoding", "webhook-"];
const HEADERS_MAX: usize = 64;

/// Reads a file with `Name: value` on each line. Error messages never contain a value.
pub(super) fn read_headers(path: &Path) -> Result<HeaderMap, String> {
    let shown = path.display();
    let cannot = |why: String| format!("the header file {shown} cannot be read: {why}");
    let advice = "write NAME: VALUE, such as Authorization: Bearer TOKEN";
    let file = File::open(path).map_err(|error| cannot(error.to_string()))?;
    let mut lines = TextReader::new(file, LINE_BYTES_MAX);
    let mut headers = HeaderMap::new();
    while let Some(line) = lines.next_line().map_err(|error| cannot(error.to_string()))? {
        if line.is_blank() {
            continue;
        }
        let place = format!("line {} of {shown}", line.number());
        let (name, value) =
            line.text().ok().and_then(header).ok_or_else(|| format!("{place} is not a header; {advice}"))?;
        if RESERVED.iter().any(|reserved| name.as_str().starts_with(reserved)) {
            return Err(format!("{place} has the header {name}, which paxbank sets itself; leave it out"));
        }
        if headers.len() == HEADERS_MAX {
            return Err(format!("{shown} has more than {HEADERS_MAX} headers; leave some out"));
        }
        headers.append(name, value);
    }
    if headers.is_empty() { Err(format!("{shown} has no header; {advice}")) } else { Ok(headers) }
}

fn header(line: &str) -> Option<(HeaderName, HeaderValue)> {
    let (name, value) = line.split_once(':').filter(|(_, value)| !value.trim().is_empty())?;
    Some((name.trim().parse().ok()?, value.trim().parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<HeaderMap, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        read_headers(file.path())
    }

    #[test]
    fn headers_are_read_as_editors_write_them() {
        let headers = read("\u{feff}Authorization: Basic a:b= \r\n\r\nX-Key:1").unwrap();
        let lines: Vec<_> = headers.iter().map(|(name, value)| (name.as_str(), value.to_str().unwrap())).collect();
        assert_eq!(lines, [("authorization", "Basic a:b="), ("x-key", "1")]);
    }

    #[test]
    fn a_wrong_header_is_refused_and_its_value_is_not_repeated() {
        for (wrong, why) in [
            ("Bearer s3cret", "line 1 of"),
            ("A: 1\nB C: s3cret", "line 2 of"),
            ("Authorization: ", "is not a header"),
            ("A: s3cret\u{7f}", "is not a header"),
            ("Webhook-Id: s3cret", "sets itself"),
            ("Content-Length: 1", "sets itself"),
            ("\n", "has no header"),
        ] {
            let message = read(wrong).unwrap_err();
            assert!(message.contains(why) && !message.contains("s3cret"), "{message}");
        }
    }
}
