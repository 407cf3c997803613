//! Rewrites XML from clients into the subset that `s3s` reads correctly, and keeps the XML that
//! `s3s` writes well-formed.

use bytes::Bytes;
use quick_xml::Reader;
use quick_xml::escape::{escape, minimal_escape, resolve_xml_entity};
use quick_xml::events::{BytesStart, Event};
use s3s::{S3Result, s3_error};

use super::head::{is_among, latin1};
use crate::s3::echo;

/// No document of S3 is half as deep.
const DEPTH_MAX: usize = 16;
/// `s3s` would read `1e3` as 1.
const NUMBERS: &str = "Days* MaxAgeSeconds NewerNoncurrentVersions NoncurrentDays ObjectSize* PartNumber Size";
const BOOLEANS: &str =
    "BlockPublic* BucketKeyEnabled ExpiredObjectDeleteMarker IgnorePublicAcls Quiet RestrictPublicBuckets";
/// Blanks around these mean nothing, unlike those around a key.
const TOKENS: &str = "Allowed* Checksum* Date ETag ExposeHeader LastModifiedTime LocationConstraint Permission \
    SSEAlgorithm Status URI VersionId";
/// `s3s` skips text in these, so `<Filter>logs/</Filter>` would select every object.
const CONTAINERS: &str = "AbortIncompleteMultipartUpload And ApplyServerSideEncryptionByDefault CORSRule Expiration \
    Filter Grant Grantee NoncurrentVersion* Object Owner Part Rule Tag Transition";

/// `s3s` skips unknown children of these elements, so a misspelled setting would seem to work.
fn children(element: &str) -> &'static str {
    match element {
        "AccessControlList" => "Grant",
        "AccessControlPolicy" => "AccessControlList Owner",
        "CORSConfiguration" => "CORSRule",
        "CompleteMultipartUpload" => "Part",
        "CreateBucketConfiguration" => "LocationConstraint",
        "Delete" => "Object Quiet",
        "LifecycleConfiguration" | "ServerSideEncryptionConfiguration" => "Rule",
        "PublicAccessBlockConfiguration" => "BlockPublicAcls BlockPublicPolicy IgnorePublicAcls RestrictPublicBuckets",
        "TagSet" => "Tag",
        "Tagging" => "TagSet",
        _ => "*",
    }
}

fn decode(bytes: &[u8]) -> Option<String> {
    let utf16 = |unit: fn([u8; 2]) -> u16| {
        let (pairs, rest) = bytes.as_chunks::<2>();
        let units: Vec<_> = pairs.iter().copied().map(unit).collect();
        String::from_utf16(&units).ok().filter(|_| rest.is_empty())
    };
    let encoding = match bytes {
        [0xff, 0xfe, ..] | [b'<', 0, ..] => return utf16(u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, b'<', ..] => return utf16(u16::from_be_bytes),
        _ => match Reader::from_reader(bytes).read_event() {
            Ok(Event::Decl(it)) => it.encoding().transpose().ok()?.unwrap_or_default().into_owned(),
            _ => String::new(),
        },
    };
    match encoding.to_ascii_lowercase().as_str() {
        "iso-8859-1" | "latin1" | "latin-1" => Some(latin1(bytes)),
        // .NET declares UTF-16 for a string, which is then sent as UTF-8.
        "" | "utf-8" | "utf8" | "utf-16" => String::from_utf8(bytes.to_vec()).ok(),
        _ => bytes.is_ascii().then(|| latin1(bytes)),
    }
}

fn value(element: &str, text: &str) -> Option<String> {
    let trimmed = text.trim_ascii();
    if is_among(element, CONTAINERS) || children(element) != "*" {
        trimmed.is_empty().then(String::new)
    } else if is_among(element, NUMBERS) {
        trimmed.parse::<i64>().ok().map(|it| it.to_string())
    } else if is_among(element, BOOLEANS) {
        match trimmed.to_ascii_lowercase().as_str() {
            "true" | "1" => Some("true".to_owned()),
            "false" | "0" => Some("false".to_owned()),
            _ => None,
        }
    } else {
        Some(minimal_escape(if is_among(element, TOKENS) { trimmed } else { text }).into_owned())
    }
}

/// The only attribute with a meaning is the type of a grantee.
fn write_start(start: &BytesStart<'_>, out: &mut String) -> Option<()> {
    out.extend(["<", start.local_name().into_inner()]);
    for attribute in start.attributes().with_checks(false) {
        let attribute = attribute.ok()?;
        if attribute.key.local_name().into_inner() == "type" {
            let kind = escape(&*attribute.value);
            out.extend([" xsi:type=\"", &*kind, "\""]);
        }
    }
    out.push('>');
    Some(())
}

fn rewrite(document: &str) -> Option<String> {
    let mut reader = Reader::from_str(document.trim_start_matches('\u{feff}'));
    reader.config_mut().expand_empty_elements = true;
    // For each open element, the children that it may have.
    let mut open: Vec<&str> = Vec::new();
    let (mut out, mut text) = (String::new(), String::new());
    let mut is_leaf = true;
    loop {
        match reader.read_event().ok()? {
            Event::Start(start) if open.len() < DEPTH_MAX && text.trim_ascii().is_empty() => {
                write_start(&start, &mut out)?;
                text.clear();
                let name = start.local_name().into_inner();
                if open.last().is_some_and(|allowed| !is_among(name, allowed)) {
                    return None;
                }
                open.push(children(name));
                is_leaf = true;
            }
            Event::End(end) if is_leaf || text.trim_ascii().is_empty() => {
                let name = end.local_name().into_inner();
                out.extend([value(name, &text)?.as_str(), "</", name, ">"]);
                text.clear();
                open.pop()?;
                is_leaf = false;
            }
            Event::Text(it) => text.push_str(&it.xml10_content()),
            Event::CData(it) => text.push_str(&it.xml10_content()),
            Event::GeneralRef(it) => match it.resolve_char_ref().ok()? {
                Some(character) => text.push(character),
                None => text.push_str(resolve_xml_entity(&it)?),
            },
            Event::Comment(_) | Event::Decl(_) | Event::PI(_) => {}
            Event::Eof if open.is_empty() && text.trim_ascii().is_empty() => return Some(out),
            _ => return None,
        }
    }
}

pub(super) fn normalize(bytes: &[u8]) -> S3Result<Vec<u8>> {
    let plain = decode(bytes).and_then(|text| rewrite(&text)).map(String::into_bytes);
    plain.ok_or_else(|| {
        s3_error!(
            MalformedXML,
            "The XML is not well-formed, or has a DOCTYPE, an unknown element, or an invalid number or boolean"
        )
    })
}

/// Replaces the characters that XML cannot carry, which a response may echo from its request.
pub(super) fn sanitize(document: Bytes) -> Bytes {
    if !document.iter().any(|&byte| byte < b' ' || byte == 0xef) {
        return document;
    }
    // A parser would read a bare carriage return as a line feed.
    let text = String::from_utf8_lossy(&document).replace('\r', "&#13;");
    echo::text(&text).into()
}

/// `s3s` repeats the declaration before an error that ends a slow completion of an upload.
pub(super) fn sanitize_piece(mut piece: Bytes) -> Bytes {
    let start = memchr::memmem::find(&piece, b"<Error>").unwrap_or(0);
    sanitize(piece.split_off(start))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_spellings_give_one_document() {
        let plain = "<D><Key> ü&amp;</Key><Quiet>true</Quiet></D>";
        let utf16: Vec<u8> = format!("\u{feff}{plain}")
            .encode_utf16()
            .flat_map(u16::to_be_bytes)
            .collect();
        let all: [&[u8]; 3] = [
            &utf16,
            b"\xef\xbb\xbf<s:D xmlns:s='x'>\n<s:Key> &#xfc;<![CDATA[&]]></s:Key><Quiet> 1 </Quiet></s:D>",
            b"<?xml version='1.0' encoding='ISO-8859-1'?><D><Key> \xfc<!-- -->&amp;</Key><Quiet>True</Quiet></D>",
        ];
        for bytes in all {
            assert_eq!(normalize(bytes).unwrap(), plain.as_bytes());
        }
    }

    #[test]
    fn doubtful_documents_are_refused() {
        for text in [
            "<!DOCTYPE a><a/>",
            "<Days>1e3</Days>",
            "<Quiet/>",
            "<Filter>logs/</Filter>",
            "<TagSet>a</TagSet>",
            "<a><b/>c</a>",
            "<a>c<b/></a>",
            "<TagSet><tag/></TagSet>",
            "<a>&b;</a>",
            "<a>",
            "<a></b>",
            "a",
        ] {
            assert!(normalize(text.as_bytes()).is_err(), "{text}");
        }
    }

    #[test]
    fn responses_are_well_formed() {
        assert_eq!(
            sanitize_piece("<?xml?><Error>\0\r\n</Error>".into()),
            "<Error>\u{fffd}&#13;\n</Error>"
        );
    }
}
