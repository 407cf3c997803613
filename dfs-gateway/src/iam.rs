//! IAM's policy language, for bucket policies and session policies. Whatever is not understood is
//! refused, because it might have been a restriction.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{self, Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};

/// As in S3.
const POLICY_MAX_BYTES: usize = 20 << 10;
pub(crate) const S3_ARN: &str = "arn:aws:s3:::";
pub(crate) const VERSION: &str = "2012-10-17";
/// A cluster has no accounts, but an ARN needs one.
pub(crate) const ACCOUNT: &str = "000000000000";

/// The part of a policy that is refused, and why.
#[derive(Debug, thiserror::Error)]
#[error("{what:?} {why}")]
pub(crate) struct Flaw {
    what: String,
    why: &'static str,
}

impl Flaw {
    pub(crate) fn new(what: &str, why: &'static str) -> Self {
        let what = what.chars().take(200).collect();
        Self { what, why }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    Allow,
    Deny,
}

/// A condition on `s3:prefix` or `s3:delimiter`.
#[derive(Debug)]
pub(crate) struct Condition {
    pub(crate) is_on_delimiter: bool,
    pub(crate) has_wildcards: bool,
    pub(crate) is_negated: bool,
    pub(crate) values: Vec<String>,
}

#[derive(Debug)]
pub(crate) struct Statement {
    pub(crate) effect: Effect,
    /// Empty if it names none.
    pub(crate) principals: Vec<String>,
    /// Patterns, without `s3:`.
    pub(crate) actions: Vec<String>,
    /// Patterns, without [`S3_ARN`].
    pub(crate) resources: Vec<String>,
    pub(crate) conditions: Vec<Condition>,
    /// Its actions and resources of other services are left out, so there may be none.
    pub(crate) names_other_service: bool,
}

type Fields = BTreeMap<String, Json>;

/// Unlike `serde_json::Value`, this refuses a repeated key.
enum Json {
    Text(String),
    List(Vec<Self>),
    Object(Fields),
}

struct JsonVisitor;

impl<'de> Visitor<'de> for JsonVisitor {
    type Value = Json;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string, a list or an object")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Json, E> {
        Ok(Json::Text(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Json, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element()? {
            list.push(item);
        }
        Ok(Json::List(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Json, A::Error> {
        let mut fields = Fields::new();
        while let Some((name, value)) = entries.next_entry::<String, Json>()? {
            if fields.insert(name.clone(), value).is_some() {
                return Err(de::Error::custom(format!("a second {name}")));
            }
        }
        Ok(Json::Object(fields))
    }
}

impl<'de> Deserialize<'de> for Json {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(JsonVisitor)
    }
}

impl Json {
    fn object(self, name: &str) -> Result<Fields, Flaw> {
        match self {
            Self::Object(fields) => Ok(fields),
            _ => Err(Flaw::new(name, "must be an object")),
        }
    }

    fn object_with(self, name: &str, known: &[&str]) -> Result<Fields, Flaw> {
        let fields = self.object(name)?;
        if let Some(other) = fields.keys().find(|key| !known.contains(&key.as_str())) {
            return Err(Flaw::new(other, "is not an element that dfs supports in this place"));
        }
        Ok(fields)
    }

    fn text(self, name: &str) -> Result<String, Flaw> {
        match self {
            Self::Text(text) if text.contains("${") => {
                Err(Flaw::new(&text, "has a variable, which dfs does not support"))
            }
            Self::Text(text) => Ok(text),
            _ => Err(Flaw::new(name, "must be a string")),
        }
    }

    /// A single value stands for a list of it.
    fn list(self, name: &str) -> Result<Vec<Self>, Flaw> {
        match self {
            Self::List(all) if all.is_empty() => Err(Flaw::new(name, "must not be empty")),
            Self::List(all) => Ok(all),
            one => Ok(vec![one]),
        }
    }

    fn texts(self, name: &str) -> Result<Vec<String>, Flaw> {
        self.list(name)?.into_iter().map(|it| it.text(name)).collect()
    }
}

fn take(fields: &mut Fields, name: &str) -> Result<Json, Flaw> {
    fields.remove(name).ok_or_else(|| Flaw::new(name, "is missing"))
}

fn is_of_other_service(text: &str) -> bool {
    let parts = text.strip_prefix("arn:aws:").unwrap_or(text).split_once(':');
    let service = parts.unwrap_or_default().0.to_ascii_lowercase();
    !matches!(service.as_str(), "" | "s3" | "arn") && service.chars().all(|it| it.is_ascii_alphanumeric() || it == '-')
}

fn patterns(texts: &[String], start: &str) -> Result<Vec<String>, Flaw> {
    let strip = |text: &String| match text.split_at_checked(start.len()) {
        Some((head, rest)) if head.eq_ignore_ascii_case(start) && !rest.is_empty() => Ok(rest.to_owned()),
        _ if text == "*" => Ok(text.clone()),
        _ => Err(Flaw::new(
            text,
            "must have the form s3:ACTION in Action, or arn:aws:s3:::PATH in Resource",
        )),
    };
    texts.iter().filter(|it| !is_of_other_service(it)).map(strip).collect()
}

fn parse_conditions(json: Json) -> Result<Vec<Condition>, Flaw> {
    let known = ["StringLike", "StringNotLike", "StringEquals", "StringNotEquals"];
    let mut all = Vec::new();
    for (operator, keys) in json.object_with("Condition", &known)? {
        let keys = keys.object(&operator)?;
        if keys.is_empty() {
            return Err(Flaw::new(&operator, "must not be empty"));
        }
        for (key, values) in keys {
            let is_on_delimiter = key.eq_ignore_ascii_case("s3:delimiter");
            if !is_on_delimiter && !key.eq_ignore_ascii_case("s3:prefix") {
                return Err(Flaw::new(
                    &key,
                    "is not supported: the keys of conditions are s3:prefix and s3:delimiter",
                ));
            }
            all.push(Condition {
                is_on_delimiter,
                has_wildcards: operator.ends_with("Like"),
                is_negated: operator.starts_with("StringNot"),
                values: values.texts(&key)?,
            });
        }
    }
    Ok(all)
}

fn parse_statement(json: Json) -> Result<Statement, Flaw> {
    let known = ["Sid", "Effect", "Principal", "Action", "Resource", "Condition"];
    let mut fields = json.object_with("Statement", &known)?;
    fields.remove("Sid").map(|it| it.text("Sid")).transpose()?;
    let effect = match take(&mut fields, "Effect")?.text("Effect")?.as_str() {
        "Allow" => Effect::Allow,
        "Deny" => Effect::Deny,
        other => return Err(Flaw::new(other, "is neither Allow nor Deny")),
    };
    let principals = match fields.remove("Principal") {
        None => Vec::new(),
        Some(Json::Text(text)) if text == "*" => vec![text],
        Some(other) => take(&mut other.object_with("Principal", &["AWS"])?, "AWS")?.texts("AWS")?,
    };
    let actions = take(&mut fields, "Action")?.texts("Action")?;
    let mut resources = take(&mut fields, "Resource")?.texts("Resource")?;
    if actions.iter().all(|it| is_of_other_service(it)) {
        resources.clear();
        fields.remove("Condition");
    }
    Ok(Statement {
        effect,
        principals,
        actions: patterns(&actions, "s3:")?,
        resources: patterns(&resources, S3_ARN)?,
        names_other_service: actions.iter().chain(&resources).any(|it| is_of_other_service(it)),
        conditions: fields
            .remove("Condition")
            .map(parse_conditions)
            .transpose()?
            .unwrap_or_default(),
    })
}

fn read<T: de::DeserializeOwned>(text: &str) -> Result<T, Flaw> {
    if text.len() > POLICY_MAX_BYTES {
        return Err(Flaw::new("Policy", "is longer than 20 KiB"));
    }
    serde_json::from_str(text.strip_prefix('\u{feff}').unwrap_or(text))
        .map_err(|error| Flaw::new(&error.to_string(), "is an error in the policy's JSON"))
}

pub(crate) fn parse(text: &str) -> Result<Vec<Statement>, Flaw> {
    let mut fields = read::<Json>(text)?.object_with("Policy", &["Version", "Id", "Statement"])?;
    fields.remove("Id").map(|it| it.text("Id")).transpose()?;
    let version = fields.remove("Version").map(|it| it.text("Version")).transpose()?;
    if version.is_some_and(|it| it != VERSION && it != "2008-10-17") {
        return Err(Flaw::new("Version", "must be 2012-10-17"));
    }
    let statements = take(&mut fields, "Statement")?.list("Statement")?;
    statements.into_iter().map(parse_statement).collect()
}

/// A policy that [`parse`] has accepted, without blanks.
pub(crate) fn compact(text: &str) -> Result<String, Flaw> {
    Ok(read::<serde_json::Value>(text)?.to_string())
}

pub(crate) fn matches_action(pattern: &str, action: &str) -> bool {
    matches(&pattern.to_ascii_lowercase(), &action.to_ascii_lowercase())
}

/// `*` matches any characters, and `?` one. This is the shift-and algorithm, which reads the text
/// once: bit `n` of the state says that `n` characters of the pattern, stars aside, have matched.
pub(crate) fn matches(pattern: &str, text: &str) -> bool {
    let Some(first) = pattern.find(['*', '?']) else {
        return pattern == text;
    };
    let (literal, pattern) = pattern.split_at(first);
    let Some(text) = text.strip_prefix(literal) else {
        return false;
    };
    if pattern == "*" {
        return true;
    }
    let none = vec![0_u64; pattern.len() / 64 + 1];
    let (mut masks, mut length) = (BTreeMap::<char, Vec<u64>>::new(), 0_usize);
    for symbol in pattern.chars() {
        masks.entry(symbol).or_insert_with(|| none.clone())[length / 64] |= 1 << (length % 64);
        length += usize::from(symbol != '*');
    }
    let [stars, any] = ['*', '?'].map(|it| masks.remove(&it).unwrap_or_else(|| none.clone()));
    let mut state = none.clone();
    state[0] = 1;
    for symbol in text.chars() {
        let (same, mut carry) = (masks.get(&symbol).unwrap_or(&none), 0_u64);
        for (at, word) in state.iter_mut().enumerate() {
            let moving = *word & (same[at] | any[at]);
            *word = (*word & stars[at]) | (moving << 1) | carry;
            carry = moving >> 63;
        }
    }
    (state[length / 64] >> (length % 64)) & 1 == 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_understood_is_refused() {
        let policy =
            |more: &str| format!(r#"{{"Statement":{{"Effect":"Allow","Action":["s3:*"],"Resource":"*"{more}}}}}"#);
        assert_eq!(parse(&format!("\u{feff}{}", policy(""))).unwrap()[0].actions, ["*"]);
        for more in [
            r#","Effect":"Deny""#,
            r#","NotAction":"s3:PutObject""#,
            r#","Principal":{"Service":"x"}"#,
            r#","Principal":{"AWS":[]}"#,
            r#","Condition":null"#,
            r#","Condition":{"StringLike":{}}"#,
            r#","Condition":{"StringLike":{"aws:Referer":"x"}}"#,
            r#","Condition":{"StringLike":{"s3:prefix":"${aws:username}"}}"#,
            &" ".repeat(POLICY_MAX_BYTES),
        ] {
            assert!(parse(&policy(more)).is_err(), "{more}");
        }
    }

    #[test]
    fn wildcards_match_characters() {
        for (pattern, good, bad) in [
            ("a*", "a", "b"),
            ("a?c", "aéc", "ac"),
            ("*ab**c", "aab/c", "abcd"),
            ("*a", "*a", "*"),
        ] {
            assert!(matches(pattern, good) && !matches(pattern, bad), "{pattern}");
        }
        let long = "*a".repeat(500);
        assert!(matches(&long, &"a".repeat(500)) && !matches(&long, &"a".repeat(499)));
    }
}
