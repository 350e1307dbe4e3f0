//! Finds the sections of a PEM file that were cut off or changed when the file was copied.

use rustls::pki_types::pem::{Error, PemObject, SectionKind};

use super::PemError;

const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
const DASHES: &str = "-----";

/// Returns the fault of the first damaged section in `text`, whose lines end with `\n`.
pub(super) fn find(text: &str) -> Option<PemError> {
    // The open section's first line, as its number and its offset in the text.
    let mut open = None;
    let mut offset = 0;
    for (line, content) in (1..).zip(text.split_inclusive('\n')) {
        let start = offset;
        offset += content.len();
        let content = content.trim_end();
        if content.starts_with('#') || !(content.contains(BEGIN) || content.contains(END)) {
            continue;
        }
        let label = content.strip_prefix(BEGIN).or_else(|| content.strip_prefix(END));
        let is_alone = label.is_some_and(|label| label.split_once(DASHES).is_none_or(|(_, rest)| rest.is_empty()));
        match open.take() {
            Some((line, _)) if !content.contains(END) => return Some(PemError::NoEnd { line }),
            _ if !is_alone => return Some(PemError::MarkerNotAlone { line }),
            None if content.starts_with(BEGIN) => open = Some((line, start)),
            None => return Some(PemError::NoBeginning { line }),
            Some((line, _)) if !content.ends_with(DASHES) => return Some(PemError::NoEnd { line }),
            Some((line, start)) if !is_intact(&text[start..offset]) => return Some(PemError::Damaged { line }),
            Some(_) => {}
        }
    }
    open.map(|(line, _)| PemError::NoEnd { line })
}

/// Checks whether a DER sequence has the length that its header states.
pub(super) fn is_whole(der: &[u8]) -> bool {
    match der {
        [0x30, length @ 0..=0x7f, rest @ ..] | [0x30, 0x81, length, rest @ ..] => rest.len() == usize::from(*length),
        [0x30, 0x82, high, low, rest @ ..] => rest.len() == usize::from(u16::from_be_bytes([*high, *low])),
        _ => false,
    }
}

/// Checks the contents of one section. A kind of section that the TLS library does not know counts as intact.
fn is_intact(section: &str) -> bool {
    match <(SectionKind, Vec<u8>)>::from_pem_slice(section.as_bytes()) {
        Ok((_, der)) => is_whole(&der),
        Err(error) => matches!(error, Error::NoItemsFound),
    }
}
