//! The signatures of webhooks: version `v1` of Standard Webhooks, which is HMAC-SHA256.

use std::fs::File;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::hmac;

use crate::types::text_file::TextReader;

const PREFIX: &str = "whsec_";
/// Lengths of a secret in bytes that the specification allows.
const SECRET_BYTES: std::ops::RangeInclusive<usize> = 24..=64;
const LINE_BYTES_MAX: usize = 1 << 10;
const ADVICE: &str = r#"make one with: echo "whsec_$(openssl rand -base64 32)""#;

/// The secrets that sign each message. There are two while the receiver changes from one to the other.
pub(super) struct WebhookSecrets(Vec<hmac::Key>);

impl WebhookSecrets {
    /// Reads a file with one secret on each line. Error messages never contain a secret.
    pub(super) fn read(path: &Path) -> Result<Self, String> {
        let shown = path.display();
        let cannot = |why: String| format!("the secret file {shown} cannot be read: {why}");
        let file = File::open(path).map_err(|error| cannot(error.to_string()))?;
        let mut lines = TextReader::new(file, LINE_BYTES_MAX);
        let mut keys = Vec::new();
        while let Some(line) = lines.next_line().map_err(|error| cannot(error.to_string()))? {
            let number = line.number();
            let text = line.text().map_err(|error| cannot(error.to_string()))?.trim();
            if !text.is_empty() {
                let wrong =
                    || format!("{shown}, line {number}: a secret is {PREFIX} followed by 24 to 64 bytes in base64");
                keys.push(key(text).ok_or_else(|| format!("{}; {ADVICE}", wrong()))?);
            }
        }
        if keys.is_empty() { Err(format!("{shown} has no secret; {ADVICE}")) } else { Ok(Self(keys)) }
    }

    /// Returns the value of the header `webhook-signature`.
    pub(super) fn sign(&self, id: &str, unix_seconds: u64, body: &str) -> String {
        let content = format!("{id}.{unix_seconds}.{body}");
        let signature = |key| format!("v1,{}", STANDARD.encode(hmac::sign(key, content.as_bytes())));
        self.0.iter().map(signature).collect::<Vec<_>>().join(" ")
    }
}

fn key(text: &str) -> Option<hmac::Key> {
    let bytes = STANDARD.decode(text.strip_prefix(PREFIX)?).ok()?;
    SECRET_BYTES.contains(&bytes.len()).then(|| hmac::Key::new(hmac::HMAC_SHA256, &bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &str = "whsec_AAECAwQFBgcICQoLDA0ODxAREhMUFRYX";

    fn read(text: &str) -> Result<WebhookSecrets, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        WebhookSecrets::read(file.path())
    }

    #[test]
    fn each_secret_signs_as_the_python_library_of_the_specification_does() {
        let expected = "v1,nnJv8xHWz6RrMfh+aJaJXFNDdkHD0O8+J+otoojYSb8=";
        let sign = |text: &str| read(text).unwrap().sign("msg_1", 1_700_000_000, r#"{"note":"é"}"#);
        assert_eq!(sign(&format!("\u{feff}{SECRET} \r\n\r\n")), expected);
        let both = sign(&format!("whsec_{}\n{SECRET}", "A".repeat(32)));
        assert_eq!(both.split(' ').map(|signature| signature == expected).collect::<Vec<_>>(), [false, true]);
    }

    #[test]
    fn a_wrong_secret_is_refused_and_not_repeated() {
        for wrong in
            [&SECRET[PREFIX.len()..], "whsec_AAECAwQF", "whsec_AAECAwQF is no base64, however long it is", "\n"]
        {
            let message = read(wrong).err().unwrap();
            assert!(message.contains("openssl rand") && !message.contains("AAEC"), "{message}");
        }
    }
}
