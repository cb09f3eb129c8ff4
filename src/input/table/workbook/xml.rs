//! Reads the XML parts of the workbooks that are zip archives.

use std::io::{Cursor, Read as _};
use std::str::FromStr;

use quick_xml::XmlVersion;
use quick_xml::events::{BytesStart, Event};
use zip::ZipArchive;

use super::size::BYTES_MAX;
use super::unreadable;

pub(super) struct Archive<'a>(ZipArchive<Cursor<&'a [u8]>>);

impl<'a> Archive<'a> {
    pub(super) fn open(bytes: &'a [u8]) -> Result<Self, String> {
        ZipArchive::new(Cursor::new(bytes)).map(Self).map_err(unreadable)
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.index_of(name).is_some()
    }

    /// Returns the text of a part, which is empty if the archive lacks it.
    pub(super) fn member(&mut self, name: &str) -> Result<String, String> {
        let Some(index) = self.index_of(name) else { return Ok(String::new()) };
        let mut bytes = Vec::new();
        self.0.by_index(index).map_err(unreadable)?.take(BYTES_MAX).read_to_end(&mut bytes).map_err(unreadable)?;
        Ok(String::from_utf8(bytes).unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned()))
    }

    /// Finds a part. Some writers use backslashes or other capitals in its name.
    fn index_of(&self, name: &str) -> Option<usize> {
        let is_alike = |stored: &str| stored.replace('\\', "/").eq_ignore_ascii_case(name);
        self.0
            .index_for_name(name)
            .or_else(|| self.0.file_names().position(|stored| stored.is_ok_and(|stored| is_alike(&stored))))
    }
}

/// Passes each event of a document to `visit`. An empty element has a start and an end, like any other.
pub(super) fn for_each_event(xml: &str, mut visit: impl FnMut(Event<'_>) -> Result<(), String>) -> Result<(), String> {
    let mut reader = quick_xml::Reader::from_str(xml);
    reader.config_mut().expand_empty_elements = true;
    reader.config_mut().check_end_names = false;
    loop {
        match reader.read_event().map_err(unreadable)? {
            Event::Eof => return Ok(()),
            event => visit(event)?,
        }
    }
}

/// Passes the start of each element to `visit`, with its name without a prefix.
pub(super) fn for_each_element(xml: &str, mut visit: impl FnMut(&str, &BytesStart<'_>)) -> Result<(), String> {
    for_each_event(xml, |event| {
        if let Event::Start(element) = event {
            visit(element.local_name().as_ref(), &element);
        }
        Ok(())
    })
}

/// Returns the value of an attribute. A `name` without a prefix stands for the name with any prefix.
pub(super) fn attribute<T: FromStr>(element: &BytesStart<'_>, name: &str) -> Option<T> {
    let mut attributes = element.attributes();
    let mut attributes = attributes.with_checks(false).map_while(Result::ok);
    let found = attributes.find(|found| found.key.0 == name || found.key.local_name().as_ref() == name)?;
    found.normalized_value(XmlVersion::Implicit1_0).ok()?.parse().ok()
}

/// Returns true if an attribute has the value true.
pub(super) fn is_set(element: &BytesStart<'_>, name: &str) -> bool {
    attribute::<String>(element, name).is_some_and(|value| value == "1" || value.eq_ignore_ascii_case("true"))
}
