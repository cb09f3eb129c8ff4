use super::*;

fn read(bytes: &[u8]) -> Result<Vec<String>, String> {
    let (mut reader, mut lines) = (TextReader::new(bytes, 1 << 10), Vec::new());
    while let Some(line) = reader.next_line().map_err(|error| error.to_string())? {
        lines.push(line.text().map_err(|error| error.to_string())?.to_owned());
    }
    Ok(lines)
}

#[test]
fn a_named_encoding_counts_unless_a_mark_overrides_it() {
    let first_line = |bytes: &[u8]| {
        let mut reader = TextReader::with_encoding(bytes, 1 << 10, Some(encoding_rs::WINDOWS_1250));
        reader.next_line().map(|line| line.unwrap().text().unwrap().to_owned()).map_err(|error| error.to_string())
    };
    for saved in [&b"P\xf8i\r\n"[..], "\u{feff}Při".as_bytes(), b"\xff\xfeP\0\x59\x01i\0"] {
        assert_eq!(first_line(saved).as_deref(), Ok("Při"), "{saved:?}");
    }
    assert!(first_line(b"\x1f\x8b\x08").unwrap_err().contains("gzip"));
}

#[test]
fn a_text_has_the_same_lines_however_it_is_saved() {
    let text = "one \u{1f4b6}\n\nzwölf";
    let utf16 = |text: &str, bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<_>>();
    for saved in [
        text.as_bytes().to_vec(),
        format!("\u{feff}{text}\n").into_bytes(),
        text.replace('\n', "\r").into_bytes(),
        format!("{text}\n\x1a").replace('\n', "\r\n").into_bytes(),
        utf16(&format!("\u{feff}{text}"), u16::to_be_bytes),
        utf16(&format!("\u{feff}{text}\r\n"), u16::to_le_bytes),
    ] {
        let mut lines = read(&saved).unwrap();
        // The end-of-file byte of DOS is on a line of its own.
        lines.truncate(3);
        assert_eq!(lines, ["one \u{1f4b6}", "", "zwölf"], "{saved:?}");
    }
    assert_eq!(read(b""), Ok(Vec::new()));
    assert_eq!(read(b"\xef\xbb\xbfa\n\xef\xbb\xbfb"), Ok(vec!["a".to_owned(), "b".to_owned()]), "two files joined");
}

#[test]
fn errors_name_the_format_of_a_file_that_is_not_text() {
    for (bytes, expected) in [
        (&b"PK\x03\x04\x14\0"[..], "line 1: this is a workbook, or another zip archive; save it as CSV or text"),
        (b"\x1f\x8b\x08", "line 1: this is compressed with gzip; unpack it first, with gunzip"),
        (b"one\ntwo\nM\xfcller", "line 3: this is not UTF-8; save the file as UTF-8"),
        (b"one\nt\0w\0o\0", "line 2: this contains NUL bytes"),
        (b"\xff\xfea\0\0\xd8b\0", "line 1: this is not UTF-8; save the file as UTF-8"),
        (b"o\0n\0e\0", "line 1: this contains NUL bytes"),
        (b"\xff\xfe\0\0a\0\0\0", "line 1: this is in UTF-32"),
        (&[b'x'; 1100], "line 1: it is longer than 1 KiB"),
    ] {
        let message = read(bytes).unwrap_err();
        assert!(message.starts_with(expected), "{expected:?} is not in {message:?}");
    }
}

#[test]
fn a_comment_in_another_code_page_is_left_out_and_nothing_else() {
    let code = |bytes: &[u8]| {
        let mut reader = TextReader::new(bytes, 1 << 10);
        reader.next_line().unwrap().unwrap().code().map(str::to_owned).ok()
    };
    assert_eq!(code(b"id = \"A\" # M\xfcller").as_deref(), Some("id = \"A\" "));
    assert_eq!(code("id = \"A\" # Müller".as_bytes()).as_deref(), Some("id = \"A\" # Müller"));
    assert_eq!(code(b"store = \"redb:#M\xfcller\""), None);
}

#[test]
fn a_line_is_returned_before_the_next_one_arrives() {
    struct Typed(Vec<&'static [u8]>);
    impl Read for Typed {
        fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
            assert!(!self.0.is_empty(), "it reads on, though the line is whole");
            self.0.remove(0).read(buffer)
        }
    }
    let mut reader = TextReader::new(Typed(vec![b"ls\r", b"\nb", b"c\n"]), 1 << 10);
    for expected in ["ls", "bc"] {
        assert_eq!(reader.next_line().unwrap().unwrap().bytes(), expected.as_bytes());
    }
}
