//! Makes a client's own text fit for a response. `s3s` answers with status 500 if a document has a
//! character that XML cannot carry.

use s3s::dto::CORSRule;

pub(crate) const fn is_illegal(character: char) -> bool {
    (character < ' ' && !matches!(character, '\t' | '\n' | '\r')) || matches!(character, '\u{fffe}' | '\u{ffff}')
}

pub(crate) fn text(text: &str) -> String {
    text.replace(is_illegal, "\u{fffd}")
}

pub(super) fn cors_rule(mut rule: CORSRule) -> CORSRule {
    let headers = rule
        .allowed_headers
        .iter_mut()
        .chain(&mut rule.expose_headers)
        .flatten();
    let others = rule.allowed_methods.iter_mut().chain(&mut rule.allowed_origins);
    for field in headers.chain(others).chain(&mut rule.id) {
        *field = text(field);
    }
    rule
}
