//! PEM as it arrives after mail, copy and paste, or a Windows editor: indented, rewrapped, on one line, or in
//! UTF-16.
//!
//! The functions return normalized PEM that every parser accepts. Callers validate the contents of the
//! blocks.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use zeroize::Zeroizing;

use crate::{
    Error, Text,
    encoding::{self, BOM},
    normalize,
};

const BEGIN: &str = "-----BEGIN ";
const DASHES: &str = "-----";
const LABEL_MAX: usize = 60;
const LINE_LENGTH: usize = 64;

struct Block<'a> {
    label: &'a str,
    body: &'a str,
}

/// Returns the certificates in a file or bundle. The result may be published: it never has a key that was
/// beside them.
///
/// # Errors
/// There is no certificate, or one is damaged.
pub fn certificates(bytes: &[u8]) -> Result<String, Error> {
    let text = text(bytes)?;
    let blocks = select(&text, "certificate", |label| label == "CERTIFICATE")?;
    let standard = blocks.iter().map(Block::standard).collect::<Result<Vec<_>, _>>()?;
    // A CA bundle is a parameter of Heat stacks, where any change updates the machines. So a file that needs
    // no repair stays as it is.
    if let Ok(original) = std::str::from_utf8(bytes)
        && !original.contains(BOM)
        && !original.contains("PRIVATE KEY")
    {
        let lines = Text::new(format!("\n{}\n", original.replace("\r\n", "\n")));
        if standard.iter().all(|block| lines.contains(&format!("\n{}", block.as_str()))) {
            return Ok(original.to_owned());
        }
    }
    Ok(standard.iter().map(|block| block.as_str()).collect())
}

/// Returns the first private key. Certificates and EC parameters beside it are skipped.
///
/// # Errors
/// There is no key, or it is encrypted or damaged.
pub fn private_key(bytes: &[u8]) -> Result<Text, Error> {
    let text = text(bytes)?;
    let blocks = select(&text, "private key", |label| {
        label.ends_with("PRIVATE KEY") && !label.starts_with("OPENSSH")
    })?;
    let is_plain =
        |block: &&Block<'_>| !block.label.starts_with("ENCRYPTED") && !block.body.contains("Proc-Type:");
    match blocks.iter().find(is_plain) {
        Some(block) => block.standard(),
        None => Err(Error(
            "the private key is encrypted; remove the passphrase with `openssl pkey -in FILE`".to_owned(),
        )),
    }
}

/// Returns the first certificate signing request.
///
/// # Errors
/// There is no request, or it is damaged.
pub fn request(bytes: &[u8]) -> Result<Text, Error> {
    let text = text(bytes)?;
    let blocks = select(&text, "certificate request", |label| {
        matches!(label, "CERTIFICATE REQUEST" | "NEW CERTIFICATE REQUEST")
    })?;
    blocks.first().map_or_else(|| Ok(Text::default()), Block::standard)
}

fn text(bytes: &[u8]) -> Result<Text, Error> {
    if let Some(text) = encoding::transcode(bytes)? {
        return Ok(normalize(&text));
    }
    // An ASN.1 sequence with a long length.
    if matches!(bytes, [0x30, 0x81..=0x83, ..]) {
        return Err(Error(
            "it is binary (DER or PKCS #12), not PEM; convert it, for example with `openssl x509 -inform \
             der`"
                .to_owned(),
        ));
    }
    // Only the blocks matter, so the comments around them may be in any encoding.
    Ok(normalize(&Text::new(String::from_utf8_lossy(bytes).into_owned())))
}

/// The blocks with a wanted label; at least one.
fn select<'a>(text: &'a str, what: &str, wanted: fn(&str) -> bool) -> Result<Vec<Block<'a>>, Error> {
    let (found, others): (Vec<_>, Vec<_>) = blocks(text)?.into_iter().partition(|block| wanted(block.label));
    if !found.is_empty() {
        return Ok(found);
    }
    match others.first() {
        Some(other) => Err(Error(format!("there is no {what} in it: it is a {}", other.label))),
        None if text.contains('\0') => Err(encoding::has_nul()),
        None => Err(Error(format!(
            "there is no {what} in it: it is not in PEM form, as no line starts with -----BEGIN"
        ))),
    }
}

fn blocks(text: &str) -> Result<Vec<Block<'_>>, Error> {
    let mut blocks = Vec::new();
    let mut rest = text;
    loop {
        rest = rest.trim_start_matches(|char: char| char.is_whitespace() || char == BOM);
        // Only at the start of a line: a certificate that is commented out must not be trusted.
        let Some((label, after)) = rest.strip_prefix(BEGIN).and_then(|rest| rest.split_once(DASHES)) else {
            let Some((_, next)) = rest.split_once('\n') else { return Ok(blocks) };
            rest = next;
            continue;
        };
        if label.len() > LABEL_MAX || label.contains('\n') {
            return Err(Error("a -----BEGIN line does not end with five dashes".to_owned()));
        }
        let end = format!("-----END {label}{DASHES}");
        let Some((body, after)) = after.split_once(&end).filter(|(body, _)| !body.contains(BEGIN)) else {
            return Err(Error(format!("the line {end} is missing; the text may be truncated")));
        };
        blocks.push(Block { label, body });
        rest = after.strip_prefix("\\n").unwrap_or(after);
    }
}

impl Block<'_> {
    /// The block as RFC 7468 asks generators to write it.
    fn standard(&self) -> Result<Text, Error> {
        let label = self.label;
        let mut base64 = Text::new(String::with_capacity(self.body.len()));
        // A literal \n is left when PEM is copied out of JSON.
        base64.extend(self.body.split("\\n").flat_map(str::chars).filter(|char| !char.is_whitespace()));
        let mut der = Zeroizing::new(Vec::with_capacity(base64.len() + 3));
        if base64.is_empty() || STANDARD.decode_vec(base64.as_bytes(), &mut der).is_err() {
            return Err(Error(format!(
                "the {label} block is not valid base64; copy it again from its source"
            )));
        }
        let mut pem = Text::new(String::with_capacity(2 * (base64.len() + LABEL_MAX + LINE_LENGTH)));
        pem.extend([BEGIN, label, DASHES]);
        for (index, char) in base64.chars().enumerate() {
            if index.is_multiple_of(LINE_LENGTH) {
                pem.push('\n');
            }
            pem.push(char);
        }
        pem.extend(["\n-----END ", label, DASHES, "\n"]);
        Ok(pem)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn block(label: &str) -> String {
        format!("-----BEGIN {label}-----\n{}\nQUJD\n-----END {label}-----\n", "A".repeat(64))
    }

    #[test]
    fn resaved_pem_is_repaired() {
        let one = block("CERTIFICATE");
        for saved in [
            format!("\u{feff}{one}"),
            one.replace('\n', "\r"),
            one.replace('\n', " \n\n  "),
            one.replace('\n', " "),
            one.replace('\n', "\\n"),
            one.replace("\nQUJD", "QUJD"),
        ] {
            assert_eq!(certificates(saved.as_bytes()).unwrap(), one, "{saved}");
            assert_eq!(certificates(saved.repeat(2).as_bytes()).unwrap(), one.repeat(2), "{saved}");
        }
        let utf16: Vec<u8> = format!("\u{feff}{one}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(certificates(&utf16).unwrap(), one);
        assert_eq!(certificates(&[b"# caf\xe9\n", one.as_bytes()].concat()).unwrap(), one);
    }

    #[test]
    fn a_bundle_that_needs_no_repair_is_unchanged() {
        let bundle = format!("# Root CA\n{0}\n{0}", block("CERTIFICATE")).replace('\n', "\r\n");
        assert_eq!(certificates(bundle.as_bytes()).unwrap(), bundle);
    }

    #[test]
    fn certificates_never_include_a_key() {
        let one = block("CERTIFICATE");
        let key = block("EC PRIVATE KEY");
        for file in
            [format!("{one}{key}"), format!("{key}{one}"), format!("{one}# {}", key.replace('\n', "\n# "))]
        {
            assert_eq!(certificates(file.as_bytes()).unwrap(), one);
        }
    }

    #[test]
    fn a_key_is_found_beside_other_blocks() {
        let key = block("EC PRIVATE KEY");
        assert_eq!(*private_key(format!("{}{key}", block("EC PARAMETERS")).as_bytes()).unwrap(), key);
    }

    #[test]
    fn errors_name_the_cause() {
        let one = block("CERTIFICATE");
        for (saved, cause) in [
            (block("PRIVATE KEY").into_bytes(), "it is a PRIVATE KEY"),
            (format!("# {}", one.replace('\n', "\n# ")).into_bytes(), "not in PEM form"),
            (one.replace("-----END", "").into_bytes(), "truncated"),
            (one.replace("QUJD", "QU?D").into_bytes(), "base64"),
            (vec![0x30, 0x82, 1, 0], "DER"),
            (one.encode_utf16().flat_map(u16::to_le_bytes).collect(), "UTF-16"),
        ] {
            assert!(certificates(&saved).unwrap_err().0.contains(cause), "{cause}");
        }
        let legacy = block("RSA PRIVATE KEY").replacen('\n', "\nProc-Type: 4,ENCRYPTED\n", 1);
        for key in [block("ENCRYPTED PRIVATE KEY"), legacy] {
            assert!(private_key(key.as_bytes()).unwrap_err().0.contains("encrypted"));
        }
    }
}
